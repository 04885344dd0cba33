namespace Roomraft.Internal
{
    using System;
    using System.Linq;
    using System.Reflection;
    using System.Text.RegularExpressions;

    /// <summary>A field, a property, or a member of an enum.</summary>
    sealed class Member
    {
        const string WordStart = "(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])";

        /// <summary>The field that holds the value; null for a property that computes it.</summary>
        public readonly FieldInfo Field;
        public readonly bool HasKey;
        readonly PropertyInfo _property;
        readonly string[] _names;
        readonly bool _hasSetter;
        Shape _shape;

        /// <summary>One of the property and the field may be null.</summary>
        public Member(string name, PropertyInfo property, FieldInfo field)
        {
            _property = property;
            Field = field;
            _hasSetter = property?.CanWrite == true;
            IsPlain = property == null || field?.Name[0] == '<';
            var key = ((MemberInfo)property ?? field).GetCustomAttribute<JsonKeyAttribute>()?.Name;
            HasKey = key != null;
            var words = Regex.Split(name, WordStart);
            var snake = string.Join("_", words).ToLowerInvariant();
            var camel = words[0].ToLowerInvariant() + string.Concat(words.Skip(1));
            _names = new[] { key ?? snake, key ?? camel, key ?? name };
        }

        /// <summary>Of its type. It is found late, because a type may contain itself.</summary>
        public Shape Shape => _shape ?? (_shape = Shape.Of(_property?.PropertyType ?? Field.FieldType));

        /// <summary>If not, it is left to the constructor. A struct is read without one.</summary>
        public bool CanWrite => IsPlain || _hasSetter || Field?.DeclaringType.IsValueType == true;

        /// <summary>Whether it is a private field in the place of a property that may have been stripped.</summary>
        public bool IsStandIn => _property == null && !Field.IsPublic;

        /// <summary>Whether it is a field or an automatic property, so that writing it does nothing else.</summary>
        public bool IsPlain { get; }

        public string Name(JsonNaming naming) => _names[(int)naming];

        public object Read(object target) => _property != null ? _property.GetValue(target) : Field.GetValue(target);

        public void Write(object target, object value)
        {
            if (_hasSetter) _property.SetValue(target, value);
            else Field.SetValue(target, value);
        }
    }
}
