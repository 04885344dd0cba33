// The few declarations of Unity, Godot and NativeWebSocket that the guide's samples and the client's engine branches use.
// They let those compile; they prove nothing about how the engines behave.
using System;
using System.Threading.Tasks;

namespace UnityEngine
{
    public class MonoBehaviour
    {
        public Transform transform;
    }

    public class Transform
    {
        public Vector2 position;
    }

    public struct Vector2
    {
        public float x, y;
    }

    public static class Input
    {
        public static float GetAxis(string name) => 0;
    }

    public static class Debug
    {
        public static void Log(object message) { }
        public static void LogWarning(object message) { }
    }
}

namespace UnityEngine.InputSystem
{
    public class Keyboard
    {
        public static Keyboard current => null;
        public Controls.KeyControl leftArrowKey => null;
        public Controls.KeyControl rightArrowKey => null;
    }
}

namespace UnityEngine.InputSystem.Controls
{
    public class KeyControl
    {
        public float ReadValue() => 0;
    }
}

namespace Godot
{
    public class Node
    {
        public virtual void _Ready() { }
        public virtual void _Process(double delta) { }
        public virtual void _ExitTree() { }
    }

    public static class GD
    {
        public static void Print(string message) { }
        public static void PushWarning(string message) { }
    }
}

namespace NativeWebSocket
{
    public enum WebSocketCloseCode { Normal = 1000 }

    public class WebSocket
    {
        public WebSocket(string url) { }
        public event Action OnOpen { add { } remove { } }
        public event Action<byte[]> OnMessage { add { } remove { } }
        public event Action<WebSocketCloseCode> OnClose { add { } remove { } }
        public Task Connect() => Task.CompletedTask;
        public Task SendText(string message) => Task.CompletedTask;
        public Task Close() => Task.CompletedTask;
    }
}
