//! A lenient PEM parser for files mangled by editors, `cat` or env files.
//!
//! rustls silently skips a block whose `BEGIN` is not at the start of a line, so the layout is repaired first.

use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

use super::{normalize, unescape, without_comments};

const BEGIN: &str = "-----BEGIN ";
const DAMAGED: &str = "its PEM text is damaged or incomplete";

/// Maps a substring of an unparsable certificate file to the error to report. The first match wins.
const CERTIFICATE_CAUSES: &[(&str, &str)] = &[
    ("BEGIN CERTIFICATE-", DAMAGED),
    ("CERTIFICATE REQUEST", "it is a signing request: give the certificate that the authority issued for it"),
    ("TRUSTED CERTIFICATE", "it has OpenSSL trust settings: convert it with `openssl x509 -in FILE`"),
    ("BEGIN PKCS7", "it is PKCS #7: convert it with `openssl pkcs7 -print_certs -in FILE`"),
    (" KEY-----", "it holds a key, but no certificate"),
];
const KEY_CAUSES: &[(&str, &str)] = &[
    ("ENCRYPTED", "the key is protected by a passphrase: remove that with `openssl pkey -in FILE -out NEW`"),
    ("OPENSSH PRIVATE", "it is an OpenSSH key: give the certificate's key as PEM"),
    ("PRIVATE KEY", DAMAGED),
    ("PUBLIC KEY", "it holds a public key, but no private key"),
    ("CERTIFICATE", "it holds a certificate, but no private key"),
];

/// A parsed certificate list or key, with the PEM text that it came from.
#[derive(Clone)]
pub(crate) struct Parsed<T> {
    pub(crate) value: T,
    pub(crate) pem: Vec<u8>,
}

/// Parses all certificates. Fails if there are none.
pub(crate) fn certificates(bytes: &[u8]) -> Result<Parsed<Vec<CertificateDer<'static>>>, String> {
    let parse = |pem: Vec<u8>| {
        let value: Vec<_> = CertificateDer::pem_slice_iter(&pem).collect::<Result<_, _>>().ok()?;
        (!value.is_empty()).then_some(Parsed { value, pem })
    };
    // If the repaired text does not parse, try the original bytes. The repair may have exposed a damaged block that
    // rustls skips in the original.
    parse(repair(bytes).into()).or_else(|| parse(bytes.into())).ok_or_else(|| cause(bytes, CERTIFICATE_CAUSES))
}

pub(crate) fn private_key(bytes: &[u8]) -> Result<Parsed<PrivateKeyDer<'static>>, String> {
    let parse = |pem: Vec<u8>| Some(Parsed { value: PrivateKeyDer::from_pem_slice(&pem).ok()?, pem });
    parse(bytes.into()).or_else(|| parse(repair(bytes).into())).ok_or_else(|| cause(bytes, KEY_CAUSES))
}

/// Counts the certificate blocks in a file, including unparsable ones.
pub(crate) fn certificate_count(bytes: &[u8]) -> usize {
    let text = repair(bytes);
    let labels = || text.lines().filter(|line| line.contains("CERTIFICATE") || line.contains(" PKCS7"));
    let count = |marker| labels().filter(|line| line.contains(marker) && !line.contains("REQUEST")).count();
    count("BEGIN").max(count("END"))
}

/// Puts each marker on a line of its own, and drops comments.
pub(crate) fn repair(bytes: &[u8]) -> String {
    let text = unescape(&without_comments(&normalize(bytes))).replace('\u{a0}', " ");
    text.split(['\n', '\r']).map(|line| markers_on_own_lines(line.trim()) + "\n").collect()
}

fn markers_on_own_lines(line: &str) -> String {
    let prefix = line.split_once(BEGIN).map_or("", |(prefix, _)| prefix.trim_end());
    // Keep a line with an unrecognised prefix unchanged: the prefix may be meant to disable a CA certificate.
    if !(prefix.is_empty() || prefix.ends_with(['"', '\'', '=']) || prefix.ends_with("-----")) {
        return line.to_owned();
    }
    let line = line.replace(BEGIN, "\n-----BEGIN ").replace("-----END ", "\n-----END ");
    let label_ends = ["CERTIFICATE-----", "KEY-----", "PARAMETERS-----"];
    label_ends.iter().fold(line, |line, end| line.replace(end, &format!("{end}\n")))
}

/// Explains a parse failure. Avoids the rustls error, which may quote the key.
fn cause(bytes: &[u8], causes: &[(&str, &'static str)]) -> String {
    let text = repair(bytes);
    match causes.iter().find(|(mark, _)| text.contains(mark)) {
        Some((_, cause)) => cause,
        None if text.trim().is_empty() => "it is empty or commented out",
        None if text.contains("LS0tLS1CRUdJTi") => "it is PEM encoded as base64: decode it with `base64 -d`",
        None if bytes.starts_with(&[0x30]) => "it is binary (DER or PKCS #12): convert it to PEM with openssl",
        None => "it is not PEM: no line begins with -----BEGIN",
    }
    .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(label: &str) -> String {
        format!("-----BEGIN {label}-----\nAQID\nBAUG\n-----END {label}-----\n")
    }

    fn as_saved(text: &str) -> [Vec<u8>; 7] {
        [
            format!("\u{feff}{text}").into(),
            text.trim_end().into(),
            text.replace('\n', " ").into(),
            format!("# old\r\n  {}", text.replace('\n', "\r\n  ")).into(),
            format!("PEM=\"{}\"\n", text.replace('\n', "\\n")).into(),
            format!("subject=CN=a\n{text}").into(),
            format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        ]
    }

    #[test]
    fn concatenated_files_keep_every_certificate() {
        for saved in as_saved(&block("CERTIFICATE")) {
            let read = certificates(&saved.repeat(2)).unwrap();
            assert_eq!(read.value, vec![CertificateDer::from(vec![1, 2, 3, 4, 5, 6]); 2]);
            assert_eq!(certificate_count(&read.pem), 2);
        }
    }

    #[test]
    fn key_is_parsed_despite_mangled_formatting() {
        for saved in as_saved(&block("PRIVATE KEY")) {
            assert_eq!(private_key(&saved).unwrap().value.secret_der(), [1, 2, 3, 4, 5, 6]);
        }
    }

    #[test]
    fn a_disabled_or_unreadable_authority_is_not_trusted() {
        let good = block("CERTIFICATE");
        for (other, count) in [
            (format!("# {}", good.replace('\n', "\n# ")), 1),
            (format!("OLD {good}"), 2),
            (format!(" {}", good.replace("AQID", "!")), 2),
            (block("TRUSTED CERTIFICATE"), 2),
        ] {
            let read = certificates(format!("{good}{other}").as_bytes()).unwrap();
            assert_eq!((read.value.len(), certificate_count(&read.pem)), (1, count), "{other}");
        }
    }

    #[test]
    fn key_parse_errors_name_the_cause() {
        for (text, cause) in [
            (block("ENCRYPTED PRIVATE KEY"), "passphrase"),
            (block("RSA PRIVATE KEY").replace("AQID", "Proc-Type: 4,ENCRYPTED\n\nAQID"), "passphrase"),
            (block("CERTIFICATE"), "holds a certificate"),
            (block("PRIVATE KEY")[..33].to_owned(), "incomplete"),
            ("LS0tLS1CRUdJTiBQUklW".to_owned(), "base64"),
            (String::new(), "empty"),
        ] {
            assert!(private_key(text.as_bytes()).is_err_and(|error| error.contains(cause)), "{text}");
        }
    }
}
