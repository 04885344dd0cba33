extends "suite.gd"
# The channel between two peers, on virtual time. The argument is the number of generated sequences.

const Channel := preload("res://addons/roomraft/internal/peer_channel.gd")
const Frame := preload("res://addons/roomraft/internal/peer_frame.gd")
const Json := preload("res://addons/roomraft/internal/json.gd")
const Packet := preload("res://addons/roomraft/internal/peer_packet.gd")

const RELIABLE := MultiplayerPeer.TRANSFER_MODE_RELIABLE
const UNRELIABLE := MultiplayerPeer.TRANSFER_MODE_UNRELIABLE
const GUEST := 77
const STEP_MS := 20

var random := RandomNumberGenerator.new()
var now := 1
var host := End.new(5)
var guest := End.new(0)
var delay_ms := 0
# The chances that a frame is lost, that it is late, and that it is repeated.
var faults := Vector3.ZERO
var frame_length_max := 16 * 1024


class End:
	var channel: Channel
	# Packets as `[bytes, mode, channel]`.
	var sent := []
	var received := []
	# Frames as `[time of arrival, text]`.
	var arriving := []

	func _init(session: int) -> void:
		channel = Channel.new("other", GUEST, session, 1)


func test_packets_keep_the_promise_through_lost_late_and_repeated_frames() -> void:
	for number: int in int(arguments[0]):
		name = "seed %d" % number
		_begin(number)
		for _spell: int in 6:
			faults = Vector3(_chance(), _chance(), _chance())
			_advance(random.randi_range(STEP_MS, 2_000), _put_at_random)
		faults = Vector3(1, 0, 0)
		var is_cut_for_long := number % 10 == 9
		_advance(Channel.TIMEOUT_MS + 10_000 if is_cut_for_long else 0, _put_at_random)
		faults = Vector3.ZERO
		while not _is_level() and not host.channel.has_ended and not guest.channel.has_ended:
			_advance(500)
		_expect_order(host.sent, guest.received)
		_expect_order(guest.sent, host.received)
		expect(
			[host.channel.has_ended, guest.channel.has_ended], [is_cut_for_long, is_cut_for_long]
		)


func test_without_faults_every_packet_arrives() -> void:
	delay_ms = 50
	_advance(2_000, func() -> void: _put(host, 50, random.randi_range(UNRELIABLE, RELIABLE)))
	_advance(100)
	expect(guest.received, host.sent)


func test_reliable_packets_arrive_although_each_echo_takes_longer_than_the_window() -> void:
	delay_ms = Channel.WINDOW_MS
	_advance(5_000)
	_put(host, 30_000, RELIABLE)
	_advance(10_000)
	expect(guest.received, host.sent)


func test_a_line_that_loses_only_large_frames_ends_the_channel() -> void:
	frame_length_max = 1_000
	_put(host, 5_000, RELIABLE)
	_advance(Channel.TIMEOUT_MS - 1_000)
	expect(host.channel.failure, "")
	_advance(2_000)
	expect(host.channel.failure, "nothing was confirmed for 30 s")


func test_an_idle_channel_stays_open() -> void:
	_put(host, 10, RELIABLE)
	_advance(3 * Channel.TIMEOUT_MS)
	_put(host, 10, RELIABLE)
	_advance(1_000)
	expect([host.channel.failure, guest.channel.failure, guest.received], ["", "", host.sent])


func test_a_backlog_above_the_limit_ends_the_channel() -> void:
	_put(host, Channel.PACKET_BYTES_MAX, RELIABLE)
	expect(host.channel.failure, "")
	_put(host, Channel.PACKET_BYTES_MAX, RELIABLE)
	expect(host.channel.failure, "more than 8 MiB of reliable packets are waiting")


func test_a_packet_above_the_limit_ends_its_receivers_channel() -> void:
	_put(host, Channel.PACKET_BYTES_MAX + 1, RELIABLE)
	_advance(10_000)
	expect([guest.channel.failure, guest.received], ["a packet has more than 4 MiB", []])


func test_unreliable_packets_that_wait_give_way_to_newer_ones() -> void:
	_put(host, 10, UNRELIABLE)
	now += Channel.STALE_MS + 1
	_put(host, 10, UNRELIABLE)
	_advance(100)
	expect(guest.received, host.sent.slice(1))


func test_unreliable_packets_of_one_moment_stay_together_although_newer_ones_wait() -> void:
	for _packet: int in 3:
		_put(host, Frame.PIECE_BYTES_MAX, UNRELIABLE)
	_advance(STEP_MS)
	now += Channel.STALE_MS
	_put(host, 10, UNRELIABLE)
	_advance(100)
	expect(guest.received.size(), 4)


func test_the_last_frame_has_the_reliable_packet_behind_unreliable_ones() -> void:
	for _packet: int in 2:
		_put(host, Frame.PIECE_BYTES_MAX, UNRELIABLE)
	_put(host, 10, RELIABLE)
	_read(guest, host.channel.write(now).encode())
	_read(guest, host.channel.write_last(now).encode())
	expect(guest.received, [host.sent[0], host.sent[2]])


func test_a_frame_of_a_restarted_host_ends_the_channel() -> void:
	_advance(100)
	host = End.new(6)
	_put(host, 10, RELIABLE)
	_advance(100)
	expect([guest.channel.failure, guest.received], ["the host's game has restarted", []])


func test_a_frame_that_confirms_too_much_ends_the_channel() -> void:
	_read(host, [Frame.VERSION, GUEST, 0, 1, 0, 1, 0, ""])
	expect(host.channel.failure, "a frame confirms what was never sent")


# Games that were built with this version send such frames for ever.
func test_a_frame_of_version_1_is_read() -> void:
	_read(guest, [1, GUEST, 5, 1, 0, 0, 0, "eJxjZmdk4GACEpwAANEAJw=="])
	expect(guest.received, [[PackedByteArray([8, 9]), RELIABLE, 7]])


func _begin(number: int) -> void:
	random.seed = number
	now = 1
	host = End.new(5)
	guest = End.new(0)
	delay_ms = [0, 20, 150, 700][number % 4]


func _chance() -> float:
	return [0.0, 0.0, 0.1, 0.5, 1.0][random.randi() % 5]


func _put_at_random() -> void:
	for end: End in [host, guest]:
		if random.randf() < 0.5:
			var mode := random.randi_range(UNRELIABLE, RELIABLE)
			var large := [Frame.PIECE_BYTES_MAX, 6_000, 2 * Frame.PIECE_BYTES_MAX, 30_000]
			var bytes: int = large[random.randi() % (4 if mode == RELIABLE else 2)]
			_put(end, bytes if random.randf() < 0.02 else random.randi_range(4, 40), mode)


# A packet begins with its place in `sent`.
func _put(end: End, size: int, mode: int) -> void:
	var bytes := Crypto.new().generate_random_bytes(mini(size, 30_000))
	bytes.resize(size)
	bytes.encode_u32(0, end.sent.size())
	var transfer_channel := random.randi() % 256
	end.sent.append([bytes, mode, transfer_channel])
	end.channel.put(bytes, mode, transfer_channel, now)


func _advance(ms: int, act := func() -> void: pass) -> void:
	for _step: int in range(0, ms, STEP_MS):
		now += STEP_MS
		act.call()
		_step_of(host, guest)
		_step_of(guest, host)


func _step_of(end: End, other: End) -> void:
	for frame: Array in end.arriving.filter(func(frame: Array) -> bool: return frame[0] <= now):
		end.arriving.erase(frame)
		_read(end, Json.parse(frame[1]))
	end.channel.check_time(now)
	if not end.channel.is_due(now):
		return
	var text := Json.stringify(end.channel.write(now).encode())
	expect(text.length() <= 16 * 1024, true)
	for _copy: int in 2 if random.randf() < faults.z else 1:
		var late_ms := random.randi_range(0, 1_500) if random.randf() < faults.y else 0
		if random.randf() >= faults.x and text.length() <= frame_length_max:
			other.arriving.append([now + delay_ms + late_ms, text])


func _read(end: End, data: Array) -> void:
	for packet: Packet in end.channel.read(Frame.decode(data), now):
		end.received.append([packet.bytes, packet.mode, packet.transfer_channel])


func _is_level() -> bool:
	if now > 300_000:
		fail("reliable packets are missing, and the channel has not ended")
		return true
	return _has_all(guest, host) and _has_all(host, guest)


func _has_all(end: End, other: End) -> bool:
	return end.received.filter(_is_reliable).size() >= other.sent.filter(_is_reliable).size()


# What has arrived is what was sent, in its order, without some unreliable packets and the end.
func _expect_order(sent: Array, received: Array) -> void:
	var next := 0
	for packet: Array in received:
		var place: int = packet[0].decode_u32(0)
		if place < next or place >= sent.size() or packet != sent[place]:
			fail("packet %d is doubled, late or damaged" % place)
			return
		if sent.slice(next, place).any(_is_reliable):
			fail("a reliable packet before %d is lost" % place)
			return
		next = place + 1


func _is_reliable(packet: Array) -> bool:
	return packet[1] == RELIABLE
