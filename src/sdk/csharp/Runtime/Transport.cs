namespace Roomraft
{
    using System;

    /// <summary>
    /// One WebSocket connection. Implement it where <see cref="WebSocketTransport"/> does not work, as in Unity's web builds,
    /// and set <see cref="ClientOptions.Transport"/>. The methods are never called at the same time, and must not block.
    /// </summary>
    public interface ITransport
    {
        /// <summary>Starts to connect, and reports to the listener. Throw only if this URL can never work.</summary>
        void Connect(Uri url, ITransportListener listener);

        /// <summary>Sends one text message. It is called only after <see cref="ITransportListener.OnOpen"/>.</summary>
        void Send(string text);

        /// <summary>
        /// Closes the connection or aborts the handshake, and frees it. It is called once, also after a failure.
        /// </summary>
        void Close();
    }

    /// <summary>
    /// Takes the events of a transport, in order, on any thread. Do not call it while holding a lock that
    /// <see cref="ITransport.Send"/> needs. Calls after the connection has closed are ignored.
    /// </summary>
    public interface ITransportListener
    {
        /// <summary>The handshake has succeeded.</summary>
        void OnOpen();

        /// <summary>A whole text message has arrived.</summary>
        void OnText(string text);

        /// <summary>A whole binary message has arrived. The client keeps the array.</summary>
        void OnBinary(byte[] bytes);

        /// <summary>The connection has failed or ended, with the WebSocket close code, or 0 if there is none.</summary>
        void OnClose(int code, string reason);
    }
}
