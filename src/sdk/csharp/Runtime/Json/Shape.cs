namespace Roomraft.Internal
{
    using System;
    using System.Collections;
    using System.Collections.Concurrent;
    using System.Collections.Generic;
    using System.Linq;
    using System.Reflection;
    using System.Text.RegularExpressions;

    /// <summary>
    /// What JSON needs to know about a type. Only reflection is used: AOT runtimes cannot generate code. On Mono, asking the
    /// type again for each value would take most of a conversion.
    /// </summary>
    sealed class Shape
    {
        static readonly ConcurrentDictionary<Type, Shape> Known = new ConcurrentDictionary<Type, Shape>();

        readonly Dictionary<string, Member> _byName = new Dictionary<string, Member>();

        Shape(Type type)
        {
            Type = type;
            IsValueType = type.IsValueType;
            IsEnum = type.IsEnum;
            IsAbstract = type.IsAbstract;
            IsBuiltIn = type.Namespace == "System" || typeof(Delegate).IsAssignableFrom(type);
            IsSimple = Type.GetTypeCode(type) != TypeCode.Object || type == typeof(Guid) || type == typeof(DateTimeOffset);
            IsGrid = type.IsArray && type.GetArrayRank() > 1;
            if (Nullable.GetUnderlyingType(type) is Type underlying) Underlying = Of(underlying);
            if (Underlying != null || IsSimple && !IsEnum) return;

            var generic = type.GetInterfaces().Concat(new[] { type }).Where(candidate => candidate.IsGenericType);
            var sequence = generic.FirstOrDefault(candidate => candidate.GetGenericTypeDefinition() == typeof(IEnumerable<>));
            Item = type.GetElementType() ?? sequence?.GetGenericArguments()[0];
            var hasPairs = Item != null && Item.IsGenericType && Item.GetGenericTypeDefinition() == typeof(KeyValuePair<,>);
            Pair = hasPairs ? Item.GetGenericArguments() : null;
            IsTuple = IsTupleType(type);
            IsStack = DerivesFrom(type, typeof(Stack<>)) || DerivesFrom(type, typeof(ConcurrentStack<>));
            // By name, because Mono's compiler does not reference its assembly by default.
            IsBigInteger = type.Name == "BigInteger" && type.Namespace == "System.Numerics";

            var empty = type.GetConstructor(BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic, null,
                Type.EmptyTypes, null);
            HasEmptyConstructor = type.IsValueType || empty != null;
            Constructor = type.GetConstructors().OrderByDescending(candidate => candidate.GetParameters().Length)
                .FirstOrDefault();
            IsList = HasEmptyConstructor && typeof(IList).IsAssignableFrom(type);

            Layout = new Layout(type, (empty == null ? Constructor?.GetParameters() : null) ?? new ParameterInfo[0]);
            foreach (var member in Members) _byName[Simplified(member.Name(JsonNaming.AsDeclared))] = member;
            // Saves simplifying the keys that a Rust room sends.
            foreach (var name in Members.Select(member => member.Name(JsonNaming.SnakeCase))) _byName[name] = Find(name);
            foreach (var member in Members) _byName[member.Name(JsonNaming.AsDeclared)] = member;
        }

        public Type Type { get; }
        public bool IsValueType { get; }
        public bool IsEnum { get; }
        public bool IsAbstract { get; }
        /// <summary>Whether it is a type of .NET itself, whose fields are no data.</summary>
        public bool IsBuiltIn { get; }
        /// <summary>Whether it is a single number, string or boolean in JSON.</summary>
        public bool IsSimple { get; }
        /// <summary>Whether it is an array of several dimensions.</summary>
        public bool IsGrid { get; }
        /// <summary>Whether it can be created empty, and then takes items.</summary>
        public bool IsList { get; }
        /// <summary>Of the <c>int</c> in <c>int?</c>; null for other types.</summary>
        public Shape Underlying { get; }
        /// <summary>Null for nullable types, and for simple ones except enums.</summary>
        public Layout Layout { get; }
        public Member[] Members => Layout.Members;
        /// <summary>The type of a collection's items; null for other types.</summary>
        public Type Item { get; }
        /// <summary>The types of a dictionary's keys and values; null for other types.</summary>
        public Type[] Pair { get; }
        public bool IsTuple { get; }
        /// <summary>Whether it lists the item first that was added last.</summary>
        public bool IsStack { get; }
        public bool IsBigInteger { get; }
        public bool HasEmptyConstructor { get; }
        /// <summary>The public one with the most parameters.</summary>
        public ConstructorInfo Constructor { get; }

        public static Shape Of(Type type) => Known.GetOrAdd(type, unknown => new Shape(unknown));

        public static bool IsTupleType(Type type) => type.Namespace == "System" && Regex.IsMatch(type.Name, "^(Value)?Tuple`");

        public static string Simplified(string name) => name.Replace("_", "").Replace("-", "").ToLowerInvariant();

        public Member Find(string name) =>
            _byName.TryGetValue(name, out var member) || _byName.TryGetValue(Simplified(name), out member) ? member : null;

        static bool DerivesFrom(Type type, Type generic) => type != null
            && (type.IsGenericType && type.GetGenericTypeDefinition() == generic || DerivesFrom(type.BaseType, generic));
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

        public static Mismatch Opaque(Type type) =>
            new Mismatch($"{type.Name} would lose its value: it is in private fields, or its properties were stripped");

        public FormatException WhileReading(Type type) => new FormatException($"cannot read JSON as {type.Name}: {Description}");

        public Mismatch Below(JsonValue parent, int at) => Below(parent.Kind == JsonKind.Object ? parent.KeyArray[at] : $"{at}");

        public Mismatch Below(string key)
        {
            _path = $".{key}{_path}";
            return this;
        }
    }
}
