namespace Roomraft
{
    using System;

    /// <summary>How the names of fields and properties are written. Reading accepts all of these.</summary>
    public enum JsonNaming
    {
        /// <summary><c>TargetId</c> becomes <c>target_id</c>, as Rust structs expect by default.</summary>
        SnakeCase,
        /// <summary><c>TargetId</c> becomes <c>targetId</c>.</summary>
        CamelCase,
        /// <summary>Names stay as they are.</summary>
        AsDeclared,
    }

    /// <summary>Sets the JSON name of a field, property or enum member.</summary>
    [AttributeUsage(AttributeTargets.Field | AttributeTargets.Property)]
    public sealed class JsonKeyAttribute : Attribute
    {
        /// <summary>Uses exactly this name.</summary>
        public JsonKeyAttribute(string name)
        {
            Name = name;
        }

        /// <summary>The name in JSON.</summary>
        public string Name { get; }
    }

    /// <summary>Leaves a field or property out of JSON, as <see cref="NonSerializedAttribute"/> does for a field.</summary>
    [AttributeUsage(AttributeTargets.Field | AttributeTargets.Property)]
    public sealed class JsonSkipAttribute : Attribute
    {
    }
}
