//! Checks that the Redis user's ACL allows all required commands. Otherwise a script could fail halfway
//! without undoing its writes, and the error from Redis 7.0 would not name the forbidden command.

use serde_json::Value;

use super::{Link, connection::script_call};
use crate::redis::{core::Core, keys::servers_base, scripts};

/// Required commands as (sample arguments, command names). `KEY` and `CHANNEL` are placeholders for prefixed names.
const COMMANDS: [(&str, &str); 6] = [
    ("", "TIME"),
    ("KEY", "DEL EXISTS GET HGETALL HKEYS HVALS MGET PERSIST PTTL SCARD SMEMBERS SRANDMEMBER ZCARD"),
    ("KEY 0", "HDEL HEXISTS HGET HMGET SADD SET SISMEMBER SREM ZREM ZSCORE"),
    ("KEY 0 0", "HINCRBY HSET HSETNX ZADD ZCOUNT ZLEXCOUNT ZRANGE ZRANGEBYLEX ZRANGEBYSCORE ZREMRANGEBYSCORE"),
    ("CHANNEL", "SUBSCRIBE UNSUBSCRIBE"),
    ("CHANNEL 0", "PUBLISH"),
];

/// Returns a message that lists the forbidden commands, if there are any. Fails with the reason if they are unknown.
pub(in crate::redis) async fn missing_permissions(core: &Core, link: &Link) -> Result<Option<String>, String> {
    let prefix = &core.options.prefix;
    let base = servers_base(prefix);
    let call = script_call("EVAL", &scripts::PERMISSIONS.code, &base, &samples(&base, &core.channels.fleet));
    let missing = link.try_query(&call).await.and_then(|reply| redis::from_redis_value::<Vec<String>>(reply).ok());
    let missing = missing.ok_or("the Redis user's permissions could not be checked")?.join(", ");
    let advice = format!("allow that in its ACL, with all keys and channels that begin with {prefix:?}");
    Ok((!missing.is_empty()).then(|| format!("the Redis user may not run {missing}: {advice}")))
}

/// Builds a sample call of each command, encoded as a JSON array.
fn samples(key: &str, channel: &str) -> Vec<Vec<u8>> {
    let mut samples = Vec::new();
    for (arguments, names) in COMMANDS {
        let arguments = arguments.split_whitespace().map(|argument| match argument {
            "KEY" => key,
            "CHANNEL" => channel,
            other => other,
        });
        for name in names.split(' ') {
            let command: Value = std::iter::once(name).chain(arguments.clone()).collect();
            samples.push(command.to_string().into_bytes());
        }
    }
    samples
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acl_check_covers_every_command_used_by_the_scripts() {
        let checked: Vec<&str> = COMMANDS.iter().flat_map(|(_, names)| names.split(' ')).collect();
        for file in std::fs::read_dir("src/redis/scripts").unwrap() {
            let code = std::fs::read_to_string(file.unwrap().path()).unwrap();
            for call in code.split("redis.call('").skip(1) {
                let name = call.split('\'').next().unwrap();
                assert!(checked.contains(&name), "{name}");
            }
        }
    }
}
