namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Reflection;
    using System.Runtime.CompilerServices;
    using System.Text.RegularExpressions;

    /// <summary>Decides which fields and properties of a type are its data.</summary>
    sealed class Layout
    {
        const BindingFlags Declared =
            BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;

        /// <summary>What is read.</summary>
        public readonly Member[] Members;
        /// <summary>What is written.</summary>
        public readonly Member[] Written;
        /// <summary>Whether each field is a member, so that the other members only convert these.</summary>
        public readonly bool HasAllFields;
        /// <summary>Whether its value is in fields that no member shows.</summary>
        public readonly bool IsOpaque;

        readonly Type _type;
        /// <summary>The instance fields, with the private ones of base classes.</summary>
        readonly List<FieldInfo> _fields = new List<FieldInfo>();

        /// <summary><paramref name="parameters"/> are those of the constructor that can give it its value.</summary>
        public Layout(Type type, ParameterInfo[] parameters)
        {
            _type = type;
            for (var each = type; each != null; each = each.BaseType) _fields.AddRange(each.GetFields(Declared));
            var flags = BindingFlags.Public | (type.IsEnum ? BindingFlags.Static : BindingFlags.Instance);
            var fields = type.GetFields(flags).Where(IsIncluded).Select(field => new Member(field.Name, null, field));
            var properties = type.GetProperties(flags).Where(IsIncluded).Select(property => ToMember(property, parameters));
            Members = WithStandIns(fields.Concat(properties).Where(member => member != null).ToArray());

            var missing = _fields.Where(field => Members.All(member => !AreSame(member.Field, field))).ToList();
            HasAllFields = _fields.Count > 0 && missing.Count == 0;
            // The engines' structs have dozens of such properties: eulerAngles, R8, xyz. Some of them never end.
            var isPlainStruct = type.IsValueType && HasAllFields && _fields.All(field => field.IsPublic);
            Written = Members.Where(member => !isPlainStruct || member.Field != null || member.HasKey).ToArray();
            // In the game's types, private fields beside public data are caches and the like.
            var isOfLibrary = type.Namespace?.StartsWith("System.", StringComparison.Ordinal) == true;
            IsOpaque = (Members.Length == 0 || isOfLibrary) && missing.Any(HoldsValue);
        }

        /// <summary>Returns null for a computed property: <c>Vector3.normalized</c> would never end.</summary>
        Member ToMember(PropertyInfo property, ParameterInfo[] parameters)
        {
            if (property.GetIndexParameters().Length > 0 || property.GetGetMethod() == null) return null;
            var name = Shape.Simplified(property.Name);
            var generated = _fields.Find(each => each.DeclaringType == property.DeclaringType
                && each.Name.StartsWith($"<{property.Name}>", StringComparison.Ordinal));
            var field = generated
                ?? _fields.Find(each => !each.IsPublic && each.FieldType == property.PropertyType && HasName(each, name));
            // A struct is read without its constructor, so it needs the field.
            var isConstructed = (field != null || !_type.IsValueType)
                && parameters.Any(parameter => Shape.Simplified(parameter.Name ?? "") == name);
            var isData = property.CanWrite || generated != null || isConstructed || property.IsDefined(typeof(JsonKeyAttribute))
                || property.DeclaringType.Namespace == "System" || _type.IsDefined(typeof(CompilerGeneratedAttribute));
            // A private setter is visible only from the class that declares it.
            return isData ? new Member(property.Name, property.DeclaringType.GetProperty(property.Name, Declared), field) : null;
        }

        /// <summary>
        /// Code stripping removes the properties that only reflection uses, but not their fields. These stand in for them
        /// in tuples, anonymous objects, and structs that have only fields like Unity's <c>m_X</c>.
        /// </summary>
        Member[] WithStandIns(Member[] members)
        {
            var isLikeUnity = _type.IsValueType && _fields.All(field => !field.IsPublic && Regex.IsMatch(field.Name, "^m_."));
            if (!isLikeUnity && !Shape.IsTupleType(_type) && !_type.IsDefined(typeof(CompilerGeneratedAttribute))) return members;
            // LayerMask.value shows m_Mask.
            if (_fields.Count == 1 && members.Length > 0) return members;
            var ordered = _fields.Where(HoldsValue).Select(field => members.FirstOrDefault(member => AreSame(member.Field, field))
                ?? new Member(isLikeUnity ? LowerFirst(PlainName(field)) : PlainName(field), null, field)).ToArray();
            return ordered.Any(member => member.IsStandIn) ? ordered.Union(members).ToArray() : members;
        }

        bool HoldsValue(FieldInfo field) => IsIncluded(field) && !typeof(Delegate).IsAssignableFrom(field.FieldType)
            && field.DeclaringType.GetProperties(Declared)
                .All(property => IsIncluded(property) || !HasName(field, Shape.Simplified(property.Name)));

        static bool IsIncluded(MemberInfo member) =>
            !member.IsDefined(typeof(JsonSkipAttribute)) && !member.IsDefined(typeof(NonSerializedAttribute));

        /// <summary>An inherited field has another <see cref="FieldInfo"/> for each class that it is seen from.</summary>
        static bool AreSame(FieldInfo one, FieldInfo other) =>
            one?.Name == other.Name && one.DeclaringType == other.DeclaringType;

        static bool HasName(FieldInfo field, string simplified) => Shape.Simplified(PlainName(field)) == simplified;

        /// <summary>Without <c>m_</c>, and without what a compiler adds.</summary>
        static string PlainName(FieldInfo field) => Regex.Replace(field.Name, "^m_|^<|>.*", "");

        static string LowerFirst(string name) => char.ToLowerInvariant(name[0]) + name.Substring(1);
    }
}
