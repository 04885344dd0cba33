//! Reads and corrupts Redis's indexes of attributes and of rooms with space directly, bypassing the adapters.

use roomraft::model::RoomRegistration;

use super::{side::room_type, steps::TYPES};

/// Direct access to the attribute index of each room type. Each type has one shard in these tests.
pub struct Index {
    connection: redis::Connection,
    prefix: String,
    /// Whether each index was corrupted in this sequence, and may not be rebuilt yet.
    is_spoiled: [bool; TYPES],
}

impl Index {
    pub fn new(url: &str, prefix: String) -> Self {
        let connection = redis::Client::open(url).unwrap().get_connection().unwrap();
        Self { connection, prefix, is_spoiled: [false; TYPES] }
    }

    fn script<T: redis::FromRedisValue>(&mut self, number: usize, code: &str) -> T {
        let base = format!("{}{{{}#0}}:", self.prefix, room_type(number));
        redis::Script::new(code).key(base).invoke(&mut self.connection).unwrap()
    }

    /// Corrupts the attribute index of room type `number`. By default, deletes the index. If `by_earlier_release` is
    /// set, leaves the index stale instead, as an older roomraft version does when it changes an attribute. In that
    /// case the room count stays correct, but the value of the `clock` key loses its leading zero. The zero marks the
    /// index as valid. The locked rooms with space are then missing from their index too.
    pub fn spoil(&mut self, number: usize, by_earlier_release: bool) {
        let outdate = "redis.call('ZREMRANGEBYLEX', KEYS[1] .. 'attributes', '-', '(r') \
                       redis.call('DEL', KEYS[1] .. 'locked_space') \
                       local clock = tonumber(redis.call('GET', KEYS[1] .. 'clock') or 0) \
                       redis.call('SET', KEYS[1] .. 'clock', string.format('%.0f', clock + 1))";
        self.script::<()>(
            number,
            if by_earlier_release { outdate } else { "redis.call('DEL', KEYS[1] .. 'attributes')" },
        );
        self.is_spoiled[number] = true;
    }

    /// Checks that each index lists exactly the open rooms. An index may be disabled only if the test has corrupted it.
    pub fn check(&mut self, open_rooms: &[RoomRegistration]) -> Result<(), String> {
        let read = "return { redis.call('GET', KEYS[1] .. 'clock') or '', redis.call('ZCARD', KEYS[1] .. 'attributes'), \
                    redis.call('ZLEXCOUNT', KEYS[1] .. 'attributes', '[r', '(s') }";
        let surplus = "for locked, index in pairs({ ['0'] = 'space', ['1'] = 'locked_space' }) do \
                         for _, member in ipairs(redis.call('ZRANGE', KEYS[1] .. index, 0, -1)) do \
                           local key = KEYS[1] .. 'room:' .. string.sub(member, 17) \
                           local room = redis.call('HMGET', key, 'owner', 'locked', 'seats', 'max') \
                           if not room[1] or room[2] ~= locked or room[3] + 0 >= room[4] + 0 then return member end \
                         end \
                       end";
        for number in 0..TYPES {
            if let Some(member) = self.script::<Option<String>>(number, surplus) {
                return Err(format!("{member} among the rooms with space"));
            }
            let of_type: Vec<_> = open_rooms.iter().filter(|room| room.room_type == room_type(number)).collect();
            let (clock, entries, listed): (String, usize, usize) = self.script(number, read);
            let is_used = (clock.is_empty() || clock.starts_with('0')) && listed == of_type.len();
            let expected: usize = of_type.iter().copied().map(entries_of).sum();
            let is_right = if is_used { entries == expected } else { self.is_spoiled[number] };
            if !is_right {
                return Err(format!("{entries} entries for {listed} rooms at {clock}, not {expected} for {of_type:?}"));
            }
        }
        Ok(())
    }
}

fn entries_of(room: &RoomRegistration) -> usize {
    let terms = match room.metadata.entries().len() {
        count @ 0..=4 => (1 << count) - 1,
        count @ 5..=32 => count,
        _ => 1,
    };
    1 + 2 * terms
}
