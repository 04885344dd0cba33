//! Reads certificates and keys in PEM, and says why a file is unusable.

use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

use super::text_file;

pub(crate) const DAMAGED: &str = "its PEM text is damaged or incomplete: each -----BEGIN and -----END needs a line of \
                                  its own, with nothing before it";

/// Maps a substring of an unparsable certificate file to the error to report. The first match wins.
const CERTIFICATE_CAUSES: &[(&str, &str)] = &[
    ("TRUSTED CERTIFICATE", "it has OpenSSL trust settings: convert it with `openssl x509 -in FILE`"),
    ("BEGIN PKCS7", "it is PKCS #7: convert it with `openssl pkcs7 -print_certs -in FILE`"),
    ("CERTIFICATE-", DAMAGED),
    ("CERTIFICATE REQUEST", "it is a signing request: give the certificate that the authority issued for it"),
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
    pub(crate) pem: String,
}

/// Parses all certificates. Fails if there are none, or if one is unreadable.
pub(crate) fn certificates(bytes: &[u8]) -> Result<Parsed<Vec<CertificateDer<'static>>>, String> {
    let pem = text(bytes)?;
    let value = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>().unwrap_or_default();
    // rustls silently skips a block that begins inside a line, or has another label.
    let markers = pem.matches("CERTIFICATE-----").count() + pem.matches("PKCS7-----").count();
    if value.is_empty() || markers != 2 * value.len() {
        return Err(cause(&pem, CERTIFICATE_CAUSES));
    }
    Ok(Parsed { value, pem })
}

pub(crate) fn private_key(bytes: &[u8]) -> Result<Parsed<PrivateKeyDer<'static>>, String> {
    let pem = text(bytes)?;
    let value = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| cause(&pem, KEY_CAUSES))?;
    Ok(Parsed { value, pem })
}

/// Returns a file's text without the lines that are commented out.
pub(crate) fn text(bytes: &[u8]) -> Result<String, &'static str> {
    let text = text_file::decode(bytes)
        .ok_or("it is binary (DER or PKCS #12), or not UTF-8: convert it to PEM with openssl, or save it as UTF-8")?;
    Ok(text.split_inclusive(['\n', '\r']).filter(|line| !line.trim_start().starts_with('#')).collect())
}

/// Explains a parse failure. Avoids the rustls error, which may quote the key.
fn cause(text: &str, causes: &[(&str, &'static str)]) -> String {
    match causes.iter().find(|(mark, _)| text.contains(mark)) {
        Some((_, cause)) => cause,
        None if text.trim().is_empty() => "it is empty or commented out",
        None if text.contains('\0') => "it is binary, or UTF-16 without a byte order mark: save it as PEM in UTF-8",
        None if text.contains("LS0tLS1CRUdJTi") => "it is PEM encoded as base64: decode it with `base64 -d`",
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

    fn as_saved(text: &str) -> [Vec<u8>; 5] {
        [
            format!("\u{feff}{text}").into(),
            text.trim_end().into(),
            format!("# old\r\n{}", text.replace('\n', "\r\n")).into(),
            format!("subject=CN=a\n{text}").into(),
            format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        ]
    }

    #[test]
    fn files_are_read_as_editors_save_them() {
        for saved in as_saved(&(block("CERTIFICATE").repeat(2) + &block("PRIVATE KEY"))) {
            assert_eq!(certificates(&saved).unwrap().value, vec![CertificateDer::from(vec![1, 2, 3, 4, 5, 6]); 2]);
            assert_eq!(private_key(&saved).unwrap().value.secret_der(), [1, 2, 3, 4, 5, 6]);
        }
    }

    #[test]
    fn certificate_that_is_commented_out_is_not_trusted() {
        let good = block("CERTIFICATE");
        let text = format!("{good}# {}", good.replace('\n', "\n# "));
        assert_eq!(certificates(text.as_bytes()).unwrap().value.len(), 1);
    }

    #[test]
    fn no_certificate_is_skipped_in_silence() {
        let good = block("CERTIFICATE");
        for (text, cause) in [
            (format!("{good}OLD {good}"), "a line of its own"),
            (format!("{good}\u{feff}{good}"), "a line of its own"),
            (format!("{}{good}", good.trim_end()), "a line of its own"),
            (format!("{good}{}", good.replace("AQID", "!")), "damaged"),
            (format!("{}{good}", &good[..33]), "incomplete"),
            (good.replace('\n', "\\n"), "a line of its own"),
            (good.clone() + &block("TRUSTED CERTIFICATE"), "trust settings"),
        ] {
            assert!(certificates(text.as_bytes()).is_err_and(|error| error.contains(cause)), "{text}");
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
