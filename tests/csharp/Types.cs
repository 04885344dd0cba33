using System;
using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Generic;
using System.Text;
using Roomraft;
using static Check;

/// <summary>A value comes back as it was, or its type is named in an error.</summary>
public static class Types
{
    /// <summary>As Godot's Color, and the swizzles of Unity.Mathematics.</summary>
    public struct Color
    {
        public float R;
        public int R8 { get => (int)Math.Round(R * 255); set => R = value / 255f; }
        public Color Rr { get => this; set => this = value; }
    }

    public sealed class Paint
    {
        public float R;
        public int R8 { get => (int)Math.Round(R * 255); set => R = value / 255f; }
    }

    public struct Price
    {
        [JsonSkip] public int Cents;
        public string Currency;
        public double Amount { get => Cents / 100.0; set => Cents = (int)Math.Round(value * 100); }
    }

    public struct Health
    {
        public int Halves;
        [JsonKey("hearts")] public int Hearts { get => Halves / 2; set => Halves = value * 2; }
    }

    /// <summary>As Unity's Rect.</summary>
    public struct Span
    {
        float m_XMin, m_Width;
        public float x { get => m_XMin; set => m_XMin = value; }
        public float width { get => m_Width; set => m_Width = value; }
        public float xMin { get => m_XMin; set => m_XMin = value; }
        public float xMax { get => m_XMin + m_Width; set => m_Width = value - m_XMin; }
    }

    /// <summary>What code stripping leaves of a struct whose properties the game hardly uses.</summary>
    public struct StrippedSpan
    {
        float m_XMin, m_Width;

        public StrippedSpan(float a, float b)
        {
            m_XMin = a;
            m_Width = b;
        }

        public float width { get => m_Width; set => m_Width = value; }
        public float xMax => m_XMin + m_Width;
    }

    public struct LayerMask
    {
        int m_Mask;
        public int value { get => m_Mask; set => m_Mask = value; }
    }

    public sealed class Money
    {
        readonly int _cents;

        public Money(int cents)
        {
            _cents = Math.Min(cents, 100);
        }

        public int Cents => _cents;
        public bool IsDebt => _cents < 0;
    }

    public sealed class Secret
    {
        int _code;

        public int Next() => ++_code;
    }

    public static void CollectionsKeepTheirShapeAndOrder()
    {
        Equal(4, Back(new[,] { { 1, 2, 3 }, { 4, 5, 6 } }, "[[1, 2, 3], [4, 5, 6]]")[1, 0]);
        Equal("b", Back(new[, ,] { { { "a" }, { "b" } } }, "[[['a'], ['b']]]")[0, 1, 0]);
        Equal(2, Back(new int[2, 0], "[[], []]").GetLength(0));
        Equal(3, Back(new Stack<int>(new[] { 1, 2, 3 }), "[3, 2, 1]").Peek());
        Back(new ConcurrentStack<int>(new[] { 1, 2, 3 }), "[3, 2, 1]");
        Equal(1, Back(new Queue<int>(new[] { 1, 2, 3 }), "[1, 2, 3]").Peek());
        Back(new LinkedList<int>(new[] { 1, 2 }), "[1, 2]");
        Back<ISet<int>>(new HashSet<int> { 1 }, "[1]");
        Back(Tuple.Create(1, "a"), "[1, 'a']");
        Back(Tuple.Create(1, 2, 3, 4, 5, 6, 7, 8), "[1, 2, 3, 4, 5, 6, 7, [8]]");
    }

    public static void ABigIntegerIsAStringOfDigits()
    {
        // Mono's compiler does not reference this assembly by default, so the client must not need it.
        var type = Type.GetType("System.Numerics.BigInteger, System.Numerics, Version=4.0.0.0, Culture=neutral, "
            + "PublicKeyToken=b77a5c561934e089", true);
        var read = typeof(JsonValue).GetMethod("As").MakeGenericMethod(type);
        foreach (var digits in new[] { "1234", "-123456789012345678901234567890123456789" })
        {
            foreach (var json in new[] { digits, $"'{digits}'" })
                Equal(Json($"'{digits}'"), JsonValue.From(read.Invoke(Json(json), null)));
        }
        Contains("expected BigInteger", Throws<Exception>(() => read.Invoke(Json("1.5"), null)).InnerException.Message);
    }

    public static void PropertiesThatOnlyConvertPublicFieldsDoNotChangeThem()
    {
        Equal(0.5f, Back(new Color { R = 0.5f }, "{'r': 0.5}").R);
        Equal(1f, Json("{'r8': 255}").As<Color>().R);
        Equal(0.5f, Back(new Paint { R = 0.5f }, "{'r': 0.5, 'r8': 128}").R);
        Equal(3, Back(new Health { Halves = 3 }, "{'halves': 3, 'hearts': 1}").Halves);
    }

    public static void PropertiesThatShowPrivateFieldsAreData()
    {
        Back(new Price { Cents = 150, Currency = "EUR" }, "{'currency': 'EUR', 'amount': 1.5}");
        Back(new LayerMask { value = 5 }, "{'value': 5}");
        Back(new Money(-3), "{'cents': -3}");
        Equal(100, Json("{'cents': 500}").As<Money>().Cents);
        Back(new KeyValuePair<string, int>("a", 1), "{'key': 'a', 'value': 1}");
        Back(new Span { x = 1e8f, width = 1 }, "{'x': 1e8, 'width': 1, 'x_min': 1e8, 'x_max': 1e8}");
    }

    public static void AStrippedStructIsMappedByItsFields()
    {
        Equal(5f, Back(new StrippedSpan(2, 3), "{'x_min': 2, 'width': 3}").xMax);
        Equal(3f, Json("[2, 3]").As<StrippedSpan>().width);
        Equal(5f, JsonValue.From(new Span { x = 2, width = 3 }).As<StrippedSpan>().xMax);
        Contains("StrippedSpan has no member x", Unreadable<StrippedSpan>("{'x': 2, 'width': 3}"));
    }

    public static void AValueThatWouldBeLostNamesItsType()
    {
        Contains("in: Secret", Unwritable(new { In = new Secret() }));
        Contains("in: StringBuilder", Unwritable(new { In = new StringBuilder("text") }));
        Contains("0: Secret", Unreadable<Secret[]>("[{'code': 1}]"));
        Contains("0: Hashtable", Unreadable<Hashtable[]>("[{'a': 1}]"));
        Contains("1: expected 2 items", Unreadable<int[,]>("[[1, 2], [3]]"));
        Contains("0: expected Int32[,]", Unreadable<int[,]>("[1, 2]"));
        Contains("expected Single", Unreadable<float>("1e300"));
        Equal(Json("[{}, {}]"), JsonValue.From(new[] { new object(), new { } }));
    }

    /// <summary>Checks the JSON of a value, and of what is read from that.</summary>
    static T Back<T>(T value, string json)
    {
        Equal(Json(json), JsonValue.From(value));
        var back = Json(json).As<T>();
        Equal(Json(json), JsonValue.From(back));
        return back;
    }

    static string Unreadable<T>(string json) => Throws<FormatException>(() => Json(json).As<T>()).Message;

    static string Unwritable(object value) => Throws<ArgumentException>(() => JsonValue.From(value)).Message;
}
