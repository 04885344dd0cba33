//! Configuration of the Redis backend.

use super::{
    ConfigError, Findings, HOUR_MS, NodeArguments, pair,
    secret::redis_password,
    values::{number, time},
};
use crate::{
    bounds::{CALL_MAX, REDIS_SERVER_TTL},
    certificate::{CertificateFile, FileError, Usage},
    redis::{RedisOptions, RedisTls, name_problem as redis_name_problem, urls_problem as redis_urls_problem},
};

/// Maximum TTL: about a hundred years.
const KEPT_MAX_MS: u64 = 100 * 365 * 24 * HOUR_MS;

/// Builds the adapter's options. The node id is set later.
pub(super) fn redis(given: &NodeArguments, findings: &mut Findings) -> Result<RedisOptions, ConfigError> {
    let urls = given.redis_url.iter().flatten().flat_map(|url| url.0.split(',')).map(str::trim);
    let urls: Vec<String> = urls.filter(|url| !url.is_empty()).map(str::to_owned).collect();
    if urls.is_empty() {
        let fix =
            "give one such as redis://127.0.0.1:6379, best as the variable ROOMRAFT_REDIS_URL, or remove the setting";
        return Err(ConfigError::flag("redis-url", "empty or missing", fix));
    }
    if let Some(problem) = redis_urls_problem(&urls) {
        return Err(ConfigError::new(&format!("--redis-url: {problem}")));
    }
    let mut options = RedisOptions::new(urls);
    options.user.clone_from(&given.redis_user);
    options.password = redis_password(given.redis_password_file.as_deref())?;
    options.tls = tls(given, findings)?;
    options.prefix = name("redis-prefix", given.redis_prefix.as_deref(), options.prefix)?;
    options.channel = name("redis-channel", given.redis_channel.as_deref(), options.channel)?;
    if options.channel.is_empty() {
        return Err(ConfigError::flag("redis-channel", "empty", "give a name such as distributed:events"));
    }
    options.shards = number("redis-shards", given.redis_shards, options.shards, 1..=64)?;
    options.server_ttl = time("server-ttl-ms", given.server_ttl_ms, options.server_ttl, REDIS_SERVER_TTL.flag_ms)?;
    options.room_ttl = time("room-ttl-ms", given.room_ttl_ms, options.room_ttl, 0..=KEPT_MAX_MS)?;
    options.call_max = time("redis-call-max-ms", given.redis_call_max_ms, options.call_max, CALL_MAX.flag_ms)?;
    let snapshots = &mut options.snapshots;
    snapshots.ttl = time("snapshot-ttl-ms", given.snapshot_ttl_ms, snapshots.ttl, 0..=KEPT_MAX_MS)?;
    snapshots.bytes_max =
        number("room-snapshot-bytes-max", given.room_snapshot_bytes_max, snapshots.bytes_max, 1..=1 << 28)?;
    Ok(options)
}

fn name(flag: &str, given: Option<&str>, default: String) -> Result<String, ConfigError> {
    let name = given.map_or(default, str::to_owned);
    match redis_name_problem(&name) {
        Some(problem) => Err(ConfigError::flag(flag, format!("{name:?} is not usable"), problem)),
        None => Ok(name),
    }
}

fn tls(given: &NodeArguments, findings: &mut Findings) -> Result<RedisTls, ConfigError> {
    let unusable = |flag| move |FileError { path, reason }| ConfigError::flag(flag, path, reason);
    let mut tls = RedisTls::default();
    if let Some(path) = &given.redis_ca {
        let authorities = CertificateFile::authorities("redis-ca", path).map_err(unusable("redis-ca"))?;
        tls.ca = Some(authorities.pem().to_vec());
        findings.redis_certificates.push(authorities);
    }
    let files = pair("redis-cert", given.redis_cert.as_ref(), "redis-key", given.redis_key.as_ref())?;
    if let Some((cert, key)) = files {
        let chain = CertificateFile::chain("redis-cert", &cert).map_err(unusable("redis-cert"))?;
        tls.identity = Some((chain.pem().to_vec(), chain.read_key(&key).map_err(unusable("redis-key"))?.pem.into()));
        findings.warnings.extend(chain.missing_usage(Usage::Client));
        findings.redis_certificates.push(chain);
    }
    Ok(tls)
}

#[cfg(test)]
mod tests {
    use super::{super::values::RedisUrl, *};

    #[test]
    fn debug_output_hides_the_url_password() {
        let url = RedisUrl::from("redis://:sesame@127.0.0.1".to_owned());
        let given = NodeArguments { redis_url: Some(vec![url]), ..NodeArguments::default() };
        assert!(!format!("{given:?}").contains("sesame"));
        assert!(!format!("{:?}", redis(&given, &mut Findings::default()).unwrap()).contains("sesame"));
    }
}
