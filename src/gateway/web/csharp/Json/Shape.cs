namespace Roomraft.Internal
{
    using System;
    using System.Collections.Concurrent;
    using System.Collections.Generic;
    using System.Linq;
    using System.Reflection;
    using System.Runtime.CompilerServices;
    using System.Text.RegularExpressions;

    /// <summary>What JSON needs to know about a type. Only reflection is used: AOT runtimes cannot generate code.</summary>
    sealed class Shape
    {
        static readonly ConcurrentDictionary<Type, Shape> Known = new ConcurrentDictionary<Type, Shape>();

        readonly Dictionary<string, Member> _byName = new Dictionary<string, Member>();

        Shape(Type type)
        {
            var flags = BindingFlags.Public | (type.IsEnum ? BindingFlags.Static : BindingFlags.Instance);
            var fields = type.GetFields(flags).Where(field => !field.IsDefined(typeof(NonSerializedAttribute)));
            var members = fields.Concat<MemberInfo>(type.GetProperties(flags).Where(HoldsData));
            Members = members.Where(member => !member.IsDefined(typeof(JsonSkipAttribute)))
                .Select(member => new Member(member)).ToArray();
            foreach (var member in Members) _byName[Simplified(member.Name(JsonNaming.AsDeclared))] = member;
            foreach (var member in Members) _byName[member.Name(JsonNaming.AsDeclared)] = member;

            var generic = type.GetInterfaces().Concat(new[] { type }).Where(candidate => candidate.IsGenericType);
            var sequence = generic.FirstOrDefault(candidate => candidate.GetGenericTypeDefinition() == typeof(IEnumerable<>));
            Item = type.GetElementType() ?? sequence?.GetGenericArguments()[0];
            IsDictionary = Item != null && Item.IsGenericType && Item.GetGenericTypeDefinition() == typeof(KeyValuePair<,>);
            IsTuple = type.Namespace == "System" && Regex.IsMatch(type.Name, "^(Value)?Tuple`");

            var empty = type.GetConstructor(BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic, null,
                Type.EmptyTypes, null);
            HasEmptyConstructor = type.IsValueType || empty != null;
            Constructor = type.GetConstructors().OrderByDescending(candidate => candidate.GetParameters().Length)
                .FirstOrDefault();
        }

        public Member[] Members { get; }
        /// <summary>The type of a collection's items; null for other types.</summary>
        public Type Item { get; }
        public bool IsDictionary { get; }
        public bool IsTuple { get; }
        public bool HasEmptyConstructor { get; }
        /// <summary>The public one with the most parameters.</summary>
        public ConstructorInfo Constructor { get; }

        public static Shape Of(Type type) => Known.GetOrAdd(type, unknown => new Shape(unknown));

        /// <summary>Whether it is a type of .NET itself, whose fields are no data.</summary>
        public static bool IsBuiltIn(Type type) => type.Namespace == "System" || typeof(Delegate).IsAssignableFrom(type);

        public static string Simplified(string name) => name.Replace("_", "").Replace("-", "").ToLowerInvariant();

        public Member Find(string name) =>
            _byName.TryGetValue(name, out var member) || _byName.TryGetValue(Simplified(name), out member) ? member : null;

        /// <summary>Computed properties are left out: <c>Vector3.normalized</c> would never end.</summary>
        static bool HoldsData(PropertyInfo property)
        {
            if (property.GetIndexParameters().Length > 0 || property.GetGetMethod() == null) return false;
            return property.CanWrite || property.IsDefined(typeof(JsonKeyAttribute))
                || property.DeclaringType.Namespace == "System"
                || Member.BackingField(property) != null || property.DeclaringType.IsDefined(typeof(CompilerGeneratedAttribute));
        }
    }

    /// <summary>A value that cannot be converted. Each level adds its key on the way up.</summary>
    sealed class Mismatch : Exception
    {
        const int PathShownMax = 200;

        string _path = "";

        public Mismatch(string message) : base(message)
        {
        }

        public string Description =>
            _path == "" ? Message : $"{_path.Substring(1, Math.Min(_path.Length - 1, PathShownMax))}: {Message}";

        public Mismatch Below(string key)
        {
            _path = $".{key}{_path}";
            return this;
        }
    }
}
