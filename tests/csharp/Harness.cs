// Runs the tests of one class, or a single one: `tests CLASS[.METHOD] [ARGUMENT...]`. tests/sdk/csharp starts it.
using System;
using System.Collections;
using System.Linq;
using System.Reflection;
using System.Threading.Tasks;
using Roomraft;

static class Harness
{
    public static string[] Arguments;

    static int Main(string[] arguments)
    {
        Arguments = arguments.Skip(1).ToArray();
        var name = arguments[0].Split('.');
        var tests = Type.GetType(name[0], true).GetMethods(BindingFlags.Public | BindingFlags.Static)
            .Where(test => name.Length == 1 || test.Name == name[1]).ToList();
        var failures = tests.Count(test => !Passes(test));
        return tests.Count > 0 && failures == 0 ? 0 : 1;
    }

    static bool Passes(MethodInfo test)
    {
        try
        {
            (test.Invoke(null, null) as Task)?.GetAwaiter().GetResult();
            return true;
        }
        catch (Exception error)
        {
            Console.Error.WriteLine($"{test.Name}: {(error as TargetInvocationException)?.InnerException ?? error}\n");
            return false;
        }
    }
}

static class Check
{
    /// <summary>JSON in which single quotes stand for double ones.</summary>
    public static JsonValue Json(string text) => JsonValue.Parse(text.Replace('\'', '"'));

    public static void That(bool holds, string what)
    {
        if (!holds) throw new Exception($"expected that {what}");
    }

    public static void Equal<T>(T expected, T actual) => That(Equals(expected, actual), $"{actual} is {expected}");

    /// <summary>Compares with the items joined by " | ".</summary>
    public static void Items(string expected, IEnumerable actual) => Equal(expected, string.Join(" | ", actual.Cast<object>()));

    public static void Contains(string part, string text) => That(text.Contains(part), $"\"{text}\" contains \"{part}\"");

    public static T Throws<T>(Action action) where T : Exception
    {
        try
        {
            action();
        }
        catch (T error)
        {
            return error;
        }
        throw new Exception($"expected a {typeof(T).Name}");
    }

    public static RoomraftException Fails(string code, Action action)
    {
        var error = Throws<RoomraftException>(action);
        That(error.Code == code, $"the code of {error.Code} \"{error.Message}\" is {code}");
        return error;
    }
}
