//! The PROXY protocol, versions 1 and 2, by which a TCP proxy sends the player's address ahead of the player's data.
//! The header is accepted only from trusted proxies.

use std::{
    io,
    net::{IpAddr, SocketAddr},
};

use tokio::{io::AsyncReadExt, net::TcpStream};

/// Maximum length of a version 1 line, including CRLF.
const LINE_BYTES_MAX: usize = 107;
const LINE_START: [u8; 6] = *b"PROXY ";
const BINARY_START: [u8; 12] = *b"\r\n\r\n\0\r\nQUIT\n";
/// Maximum length of the addresses and extensions that follow the first 16 bytes of a version 2 header.
const REST_BYTES_MAX: usize = 4096;

/// Reads the header, if any, without consuming the player's data. Returns `None` if there is no header or it has no
/// address, as in a proxy's health check.
pub(in crate::gateway) async fn read(stream: &mut TcpStream) -> io::Result<Option<SocketAddr>> {
    let mut first = [0; LINE_START.len()];
    // Proxies send the header in a single write, so one peek is enough.
    stream.peek(&mut first).await?;
    match first {
        LINE_START => read_line(stream).await,
        [b'\r', ..] => read_binary(stream).await,
        // No header: this is an HTTP request (possibly a POST) or a TLS handshake.
        _ => Ok(None),
    }
}

async fn read_line(stream: &mut TcpStream) -> io::Result<Option<SocketAddr>> {
    let mut line = Vec::with_capacity(LINE_BYTES_MAX);
    while !line.ends_with(b"\r\n") {
        if line.len() == LINE_BYTES_MAX {
            return Err(malformed());
        }
        line.push(stream.read_u8().await?);
    }
    source_in_line(&line)
}

async fn read_binary(stream: &mut TcpStream) -> io::Result<Option<SocketAddr>> {
    let mut head = [0; 16];
    stream.read_exact(&mut head).await?;
    let length = usize::from(u16::from_be_bytes([head[14], head[15]]));
    if length > REST_BYTES_MAX {
        return Err(malformed());
    }
    let mut rest = vec![0; length];
    stream.read_exact(&mut rest).await?;
    source_in_binary(head, &rest)
}

fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "a malformed PROXY header")
}

/// Parses the source address from `PROXY TCP4 source destination port port`.
pub(in crate::gateway) fn source_in_line(line: &[u8]) -> io::Result<Option<SocketAddr>> {
    let text = std::str::from_utf8(line).map_err(|_| malformed())?;
    let words: Vec<&str> = text.split_whitespace().collect();
    match words[..] {
        ["PROXY", "UNKNOWN", ..] => Ok(None),
        ["PROXY", "TCP4" | "TCP6", source, _, port, _] => {
            let source = source.parse::<IpAddr>().ok().zip(port.parse().ok()).ok_or_else(malformed)?;
            Ok(Some(source.into()))
        }
        _ => Err(malformed()),
    }
}

pub(in crate::gateway) fn source_in_binary(head: [u8; 16], rest: &[u8]) -> io::Result<Option<SocketAddr>> {
    let version = head[12] >> 4;
    let command = head[12] & 15;
    let family = head[13] >> 4;
    if head[..12] != BINARY_START || version != 2 || command > 1 {
        return Err(malformed());
    }
    // Layout: source address, destination address, source port, destination port.
    match (command, family, rest) {
        (1, 1, [a, b, c, d, _, _, _, _, high, low, ..]) => {
            Ok(Some(SocketAddr::from(([*a, *b, *c, *d], u16::from_be_bytes([*high, *low])))))
        }
        (1, 2, rest) if rest.len() >= 36 => {
            let address: [u8; 16] = std::array::from_fn(|place| rest[place]);
            Ok(Some(SocketAddr::from((address, u16::from_be_bytes([rest[32], rest[33]])))))
        }
        (1, 1 | 2, _) => Err(malformed()),
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use tokio::{io::AsyncWriteExt, net::TcpListener};

    use super::*;

    /// Sends `bytes` on a new connection. Returns the parsed source address and the unread bytes.
    async fn begun_with(bytes: &[u8]) -> (io::Result<Option<SocketAddr>>, Vec<u8>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut proxy = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut stream, _) = listener.accept().await.unwrap();
        proxy.write_all(bytes).await.unwrap();
        drop(proxy);
        let source = read(&mut stream).await;
        let mut left = Vec::new();
        // This read may fail after a malformed header.
        let _ = stream.read_to_end(&mut left).await;
        (source, left)
    }

    fn binary(command: u8, family: u8, rest: &[u8]) -> Vec<u8> {
        let length = u16::try_from(rest.len()).unwrap().to_be_bytes();
        [&BINARY_START[..], &[0x20 | command, family << 4 | 1], &length, rest, b"GET /"].concat()
    }

    #[tokio::test]
    async fn parses_v1_and_v2_headers_without_consuming_the_request() {
        let mut v6 = [0_u8; 36];
        v6[15] = 1;
        v6[33] = 80;
        let v4 = [5, 6, 7, 8, 1, 1, 1, 1, 0, 80, 1, 187, 3, 0, 0];
        for (bytes, source) in [
            (b"PROXY TCP4 5.6.7.8 1.1.1.1 80 443\r\nGET /".to_vec(), Some("5.6.7.8:80")),
            (b"PROXY TCP6 ::1 ::2 80 443\r\nGET /".to_vec(), Some("[::1]:80")),
            (b"PROXY UNKNOWN\r\nGET /".to_vec(), None),
            (binary(1, 1, &v4), Some("5.6.7.8:80")),
            (binary(1, 2, &v6), Some("[::1]:80")),
            (binary(0, 0, &[]), None),
            (b"GET /".to_vec(), None),
        ] {
            let (found, left) = begun_with(&bytes).await;
            assert_eq!(found.unwrap(), source.map(|source| source.parse().unwrap()), "{bytes:?}");
            assert_eq!(left, b"GET /", "{bytes:?}");
        }
        let (found, left) = begun_with(b"POST /buy").await;
        assert_eq!((found.unwrap(), &left[..]), (None, &b"POST /buy"[..]), "a request that begins like a header");
    }

    #[tokio::test]
    async fn a_malformed_header_is_an_error() {
        let long = format!("PROXY TCP4 {}", "1".repeat(200));
        let short = binary(1, 1, &[1, 2, 3]);
        let huge = [&BINARY_START[..], &[0x21, 0x11, 0xff, 0xff]].concat();
        for bytes in [&b"PROXY TCP4 a b c d\r\n"[..], long.as_bytes(), b"\r\n\r\n", &short, &huge] {
            assert!(begun_with(bytes).await.0.is_err(), "{bytes:?}");
        }
    }
}
