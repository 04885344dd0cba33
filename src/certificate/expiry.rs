//! Reports certificate expiry dates through logs and metrics.

use std::time::Duration;

use metrics::gauge;
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;
use yasna::{ASN1Result, BERReader, tags::TAG_UTCTIME};

use super::CertificateFile;
use crate::{clock::Clock, util::task::spawn};

const CHECK_INTERVAL: Duration = Duration::from_secs(30);
const DAY_SECONDS: u64 = 86_400;
const NOTICE_SECONDS_MAX: u64 = 21 * DAY_SECONDS;

/// Monitors the expiry of the certificates loaded from one file. Stops when dropped.
pub(crate) struct ExpiryMonitor {
    _task: Option<AbortOnDropHandle<()>>,
    file: Option<(String, Validity)>,
}

/// The validity period of a certificate, in seconds since 1970.
#[derive(Clone)]
pub(super) struct Validity {
    pub(super) not_before: u64,
    pub(super) not_after: u64,
    /// The period formatted for log messages.
    text: String,
    /// 1-based position of the certificate in its file.
    position: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    NotYetValid,
    Valid,
    Expiring,
    Expired,
}

impl ExpiryMonitor {
    /// Starts monitoring `file`. The first check runs before this function returns. An expired certificate can make the
    /// node exit at startup, and the warning must be logged before that exit.
    pub(crate) fn start(file: &CertificateFile) -> Self {
        let task = file.validity.clone().map(|validity| {
            let report = reporter(file.flag, file.to_string(), validity);
            report();
            spawn(async move {
                loop {
                    tokio::time::sleep(CHECK_INTERVAL).await;
                    report();
                }
            })
        });
        Self {
            _task: task.map(AbortOnDropHandle::new),
            file: file.validity.clone().map(|validity| (file.to_string(), validity)),
        }
    }

    #[cfg(feature = "gateway")]
    pub(crate) fn warning(&self) -> Option<String> {
        let (file, validity) = self.file.as_ref()?;
        warning(file, validity, Clock::system().wall_ms() / 1000)
    }
}

/// Returns a closure that updates the expiry metrics. The closure also warns, at most once a day, if the certificate is
/// not yet valid, expires soon or has expired.
fn reporter(flag: &'static str, file: String, validity: Validity) -> impl Fn() {
    move || {
        let now = Clock::system().wall_ms() / 1000;
        let stage = validity.stage(now);
        gauge!("roomraft_certificate_expiry_timestamp_seconds", "setting" => flag)
            .set(Duration::from_secs(validity.not_after));
        gauge!("roomraft_certificate_expiring", "setting" => flag)
            .set(u8::from(matches!(stage, Stage::Expiring | Stage::Expired)));
        if let Some(warning) = warning(&file, &validity, now) {
            warn_once_a_day(&warning);
        }
    }
}

fn warning(file: &str, validity: &Validity, now: u64) -> Option<String> {
    let (problem, fix) = match validity.stage(now) {
        Stage::Valid => return None,
        Stage::NotYetValid => ("is not valid yet", "check this machine's clock"),
        Stage::Expiring => ("expires soon", "renew it"),
        Stage::Expired => ("has expired", "renew it"),
    };
    Some(format!("{file}: certificate {} {problem} ({}): {fix}", validity.position, validity.text))
}

/// Logs `warning` at most once a day per process. This avoids duplicates when the Raft and relay endpoints load the
/// same certificate files.
pub(crate) fn warn_once_a_day(warning: &str) {
    static LOGGED: Mutex<Vec<(u64, String)>> = Mutex::new(Vec::new());
    let today = Clock::system().wall_ms() / 1000 / DAY_SECONDS;
    let mut logged = LOGGED.lock();
    logged.retain(|(day, _)| *day == today);
    if logged.iter().all(|(_, earlier)| earlier != warning) {
        logged.push((today, warning.to_owned()));
        tracing::warn!("{warning}");
    }
}

impl Validity {
    /// Parses the validity period of a DER certificate. webpki checks the period, but does not expose it.
    pub(super) fn parse(certificate: &[u8], position: usize) -> Option<Self> {
        let fields = |der: &[u8]| {
            #[expect(clippy::redundant_closure_for_method_calls, reason = "the method is not generic over lifetimes")]
            yasna::parse_der(der, |reader| reader.collect_sequence_of(|field| field.read_der())).ok()
        };
        // Find the validity field by its shape. No other field is a sequence of two timestamps (RFC 5280, 4.1).
        let times = |field: &Vec<u8>| {
            let both = |reader: BERReader| reader.read_sequence(|pair| Ok((time(pair.next())?, time(pair.next())?)));
            yasna::parse_der(field, both).ok()
        };
        let ((not_before, from), (not_after, to)) = fields(fields(certificate)?.first()?)?.iter().find_map(times)?;
        Some(Self { not_before, not_after, text: format!("valid from {from} to {to} UTC"), position })
    }

    fn stage(&self, now: u64) -> Stage {
        // Warn only in the last fifth of the certificate's lifetime. Automatic renewal usually replaces the certificate
        // earlier, when a third of the lifetime is left.
        let notice = NOTICE_SECONDS_MAX.min(self.not_after.saturating_sub(self.not_before) / 5);
        match self.not_after.checked_sub(now) {
            None => Stage::Expired,
            Some(left) if left <= notice => Stage::Expiring,
            Some(_) if now < self.not_before => Stage::NotYetValid,
            Some(_) => Stage::Valid,
        }
    }
}

fn time(reader: BERReader) -> ASN1Result<(u64, String)> {
    let time = if reader.lookahead_tag()? == TAG_UTCTIME {
        *reader.read_utctime()?.datetime()
    } else {
        *reader.read_generalized_time()?.datetime()
    };
    let text = format!("{} {:02}:{:02}", time.date(), time.hour(), time.minute());
    Ok((time.unix_timestamp().try_into().unwrap_or_default(), text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_period_grows_with_certificate_lifetime_up_to_21_days() {
        for (lifetime, notice) in [(DAY_SECONDS, DAY_SECONDS / 5), (365 * DAY_SECONDS, 21 * DAY_SECONDS)] {
            let end = 10 + lifetime;
            let validity = Validity { not_before: 10, not_after: end, text: String::new(), position: 1 };
            assert_eq!(
                [9, end - notice - 1, end - notice, end + 1].map(|now| validity.stage(now)),
                [Stage::NotYetValid, Stage::Valid, Stage::Expiring, Stage::Expired]
            );
        }
    }
}
