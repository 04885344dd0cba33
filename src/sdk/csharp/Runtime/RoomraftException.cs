namespace Roomraft
{
    using System;
    using System.Globalization;

    /// <summary>Why a call failed, or a connection or seat was lost.</summary>
    public class RoomraftException : Exception
    {
        /// <summary>Makes one with a code of <see cref="ErrorCodes"/>.</summary>
        public RoomraftException(string code, string message, string reason = null, Exception innerException = null)
            : base(message ?? code, innerException)
        {
            Code = code ?? ErrorCodes.InternalError;
            Reason = reason;
        }

        /// <summary>One of <see cref="ErrorCodes"/>. Later servers may add more.</summary>
        public string Code { get; }

        /// <summary>Why a room or a queue refused the player: one of <see cref="RefusalReasons"/>, or null.</summary>
        public string Reason { get; }

        /// <summary>Whether a later attempt may succeed.</summary>
        public bool IsTemporary =>
            Code == ErrorCodes.Unavailable || Code == ErrorCodes.RateLimited || Code == ErrorCodes.Timeout
                || Code == ErrorCodes.ConnectionClosed;

        internal static RoomraftException Timeout(string what, double timeoutMs) =>
            new RoomraftException(ErrorCodes.Timeout,
                $"{what} within {(timeoutMs / 1000).ToString(CultureInfo.InvariantCulture)} s");
    }

    /// <summary>The values of <see cref="RoomraftException.Code"/>.</summary>
    public static class ErrorCodes
    {
        /// <summary>There is no such room type, room or session, or the room is full or locked.</summary>
        public const string NotFound = "NOT_FOUND";
        /// <summary>
        /// The call is invalid or too large, the room refused the player, or the transport refuses the address.
        /// </summary>
        public const string InvalidRequest = "INVALID_REQUEST";
        /// <summary>The login is missing or invalid.</summary>
        public const string Unauthorized = "UNAUTHORIZED";
        /// <summary>The room closed or removed the player; the message gives the reason.</summary>
        public const string Removed = "REMOVED";
        /// <summary>The room answered a request with an error.</summary>
        public const string Refused = "REFUSED";
        /// <summary>No server can do it now.</summary>
        public const string Unavailable = "UNAVAILABLE";
        /// <summary>A limit on the rate or number of messages was exceeded.</summary>
        public const string RateLimited = "RATE_LIMITED";
        /// <summary>No answer came in time. The call may have taken effect.</summary>
        public const string Timeout = "TIMEOUT";
        /// <summary>The connection could not be opened, or was lost.</summary>
        public const string ConnectionClosed = "CONNECTION_CLOSED";
        /// <summary>A bug in the server or the room.</summary>
        public const string InternalError = "INTERNAL_ERROR";
    }

    /// <summary>The values of <see cref="RoomraftException.Reason"/>.</summary>
    public static class RefusalReasons
    {
        /// <summary>The room or the queue is full.</summary>
        public const string Full = "full";
        /// <summary>The room is locked.</summary>
        public const string Locked = "locked";
        /// <summary>There is no such room, room type, session or queue.</summary>
        public const string Unknown = "unknown";
        /// <summary>A later call has taken this seat, or this place in a queue.</summary>
        public const string Replaced = "replaced";
        /// <summary>The members of a party disagree, or some did not come.</summary>
        public const string Party = "party";
        /// <summary>The room of a match cannot be created.</summary>
        public const string Room = "room";
        /// <summary>The queue has ended a match whose players did not come. The next search keeps the waiting time.</summary>
        public const string Unfilled = "unfilled";
    }
}

namespace Roomraft.Internal
{
    /// <summary>The client will never connect to this address, but may connect to another one.</summary>
    sealed class BlockedAddressException : RoomraftException
    {
        public BlockedAddressException(string message) : base(ErrorCodes.InvalidRequest, message)
        {
        }
    }
}
