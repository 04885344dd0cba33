namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Globalization;
    using System.Text;

    /// <summary>Reads and writes JSON text, the same in every culture.</summary>
    sealed class JsonText
    {
        public const int DepthMax = 256;
        /// <summary>A double holds this many digits exactly.</summary>
        const int ExactDigits = 15;
        const string Escaped = "\"\\/\b\f\n\r\t";
        const string EscapeLetters = "\"\\/bfnrt";

        readonly string _text;
        int _at;

        JsonText(string text)
        {
            _text = text;
        }

        char Next => _at < _text.Length ? _text[_at] : '\0';

        public static JsonValue Parse(string text)
        {
            var reader = new JsonText(text);
            var value = reader.ReadValue(0);
            reader.SkipSpace();
            return reader._at == text.Length ? value : throw reader.Expected("the end");
        }

        public static string Write(JsonValue value) => Write(value, new StringBuilder()).ToString();

        public static string Digits(JsonValue number)
        {
            if (number.Text != null) return number.Text;
            // Older runtimes get "R" wrong for a few numbers.
            var shortest = number.Number.ToString("R", CultureInfo.InvariantCulture);
            var isExact = TryParse(shortest, out var read) && read == number.Number;
            return isExact ? shortest : number.Number.ToString("G17", CultureInfo.InvariantCulture);
        }

        static bool TryParse(string digits, out double number) =>
            double.TryParse(digits, NumberStyles.Float, CultureInfo.InvariantCulture, out number) && !double.IsInfinity(number);

        static StringBuilder Write(JsonValue value, StringBuilder text)
        {
            switch (value.Kind)
            {
                case JsonKind.Null: return text.Append("null");
                case JsonKind.Boolean: return text.Append(value.IsTrue ? "true" : "false");
                case JsonKind.Number: return text.Append(Digits(value));
                case JsonKind.String: return WriteString(value.Text, text);
            }
            var isObject = value.Kind == JsonKind.Object;
            text.Append(isObject ? '{' : '[');
            for (var at = 0; at < value.Count; at++)
            {
                if (at > 0) text.Append(',');
                if (isObject) WriteString(value.KeyArray[at], text).Append(':');
                Write(value[at], text);
            }
            return text.Append(isObject ? '}' : ']');
        }

        static StringBuilder WriteString(string value, StringBuilder text)
        {
            text.Append('"');
            for (var at = 0; at < value.Length; at++)
            {
                var letter = value[at];
                if (letter == '"' || letter == '\\') text.Append('\\').Append(letter);
                else if (char.IsSurrogatePair(value, at)) text.Append(letter).Append(value[++at]);
                // UTF-8 cannot hold half a surrogate pair.
                else if (letter < ' ' || char.IsSurrogate(letter)) text.Append("\\u").Append(((int)letter).ToString("x4"));
                else text.Append(letter);
            }
            return text.Append('"');
        }

        JsonValue ReadValue(int depth)
        {
            if (depth > DepthMax) throw Expected($"at most {DepthMax} levels");
            SkipSpace();
            switch (Next)
            {
                case '{': return ReadChildren('}', new List<string>(), depth);
                case '[': return ReadChildren(']', null, depth);
                case '"': return JsonValue.Of(ReadString());
                case 't': return ReadWord("true", JsonValue.True);
                case 'f': return ReadWord("false", JsonValue.False);
                case 'n': return ReadWord("null", JsonValue.Null);
                default: return ReadNumber();
            }
        }

        JsonValue ReadChildren(char end, List<string> keys, int depth)
        {
            var values = new List<JsonValue>();
            _at++;
            for (SkipSpace(); !Take(end); SkipSpace())
            {
                if (values.Count > 0 && !Take(',')) throw Expected($"',' or '{end}'");
                if (keys != null)
                {
                    SkipSpace();
                    keys.Add(ReadString());
                    SkipSpace();
                    if (!Take(':')) throw Expected("':'");
                }
                values.Add(ReadValue(depth + 1));
            }
            return keys == null ? JsonValue.Array(values.ToArray()) : JsonValue.Object(keys.ToArray(), values.ToArray());
        }

        string ReadString()
        {
            if (!Take('"')) throw Expected("a string");
            StringBuilder unescaped = null;
            for (var start = _at; ; start = _at)
            {
                while (Next >= ' ' && Next != '"' && Next != '\\') _at++;
                var plain = _text.Substring(start, _at - start);
                if (Take('"')) return unescaped?.Append(plain).ToString() ?? plain;
                if (!Take('\\')) throw Expected("the end of the string");
                unescaped = (unescaped ?? new StringBuilder()).Append(plain).Append(ReadEscape());
            }
        }

        char ReadEscape()
        {
            var simple = EscapeLetters.IndexOf(Next);
            if (simple >= 0 && Take(Next)) return Escaped[simple];
            var digits = Take('u') && _at + 4 <= _text.Length ? _text.Substring(_at, 4) : "";
            if (!ushort.TryParse(digits, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out var unit))
                throw Expected("an escape sequence");
            _at += 4;
            return (char)unit;
        }

        JsonValue ReadWord(string word, JsonValue value)
        {
            if (string.CompareOrdinal(_text, _at, word, 0, word.Length) != 0) throw Expected("a value");
            _at += word.Length;
            return value;
        }

        JsonValue ReadNumber()
        {
            var start = _at;
            Take('-');
            if (!Take('0')) SkipDigits("a value");
            if (Take('.')) SkipDigits("a digit");
            if (Take('e') || Take('E'))
            {
                if (!Take('+')) Take('-');
                SkipDigits("a digit");
            }
            var digits = _text.Substring(start, _at - start);
            if (!TryParse(digits, out var number)) throw Expected("a smaller number");
            return JsonValue.Of(number, digits.Length > ExactDigits ? digits : null);
        }

        void SkipDigits(string expected)
        {
            var start = _at;
            while (Next >= '0' && Next <= '9') _at++;
            if (_at == start) throw Expected(expected);
        }

        void SkipSpace()
        {
            while (Next == ' ' || Next == '\n' || Next == '\r' || Next == '\t') _at++;
        }

        bool Take(char letter)
        {
            if (Next != letter) return false;
            _at++;
            return true;
        }

        FormatException Expected(string what) => new FormatException($"invalid JSON: expected {what} at position {_at}");
    }
}
