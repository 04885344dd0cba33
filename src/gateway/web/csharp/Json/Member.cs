namespace Roomraft.Internal
{
    using System;
    using System.Linq;
    using System.Reflection;
    using System.Text.RegularExpressions;

    /// <summary>A field, a property, or a member of an enum.</summary>
    sealed class Member
    {
        const BindingFlags Declared =
            BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;
        const string WordStart = "(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])";

        readonly FieldInfo _field;
        readonly PropertyInfo _property;
        readonly string[] _names;

        public Member(MemberInfo member)
        {
            // A private setter is visible only from the class that declares it.
            _property = member is PropertyInfo ? member.DeclaringType.GetProperty(member.Name, Declared) : null;
            _field = member as FieldInfo ?? BackingField(member);
            var key = member.GetCustomAttribute<JsonKeyAttribute>()?.Name;
            var words = Regex.Split(member.Name, WordStart);
            var snake = string.Join("_", words).ToLowerInvariant();
            var camel = words[0].ToLowerInvariant() + string.Concat(words.Skip(1));
            _names = new[] { key ?? snake, key ?? camel, key ?? member.Name };
        }

        public Type Type => _property?.PropertyType ?? _field.FieldType;

        public static FieldInfo BackingField(MemberInfo property) =>
            property.DeclaringType.GetField($"<{property.Name}>k__BackingField", Declared);

        public string Name(JsonNaming naming) => _names[(int)naming];

        public object Read(object target) => _property != null ? _property.GetValue(target) : _field.GetValue(target);

        public void Write(object target, object value)
        {
            if (_property != null && _property.CanWrite) _property.SetValue(target, value);
            else _field?.SetValue(target, value);
        }
    }
}
