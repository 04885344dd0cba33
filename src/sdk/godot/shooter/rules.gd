extends RefCounted
## The movement of examples/shooter/rules.rs once more, to predict it.
##
## It computes with [float], not [Vector2], whose 32 bits would differ from the server's 64.

const WIDTH := 2400.0
const HEIGHT := 1600.0
const RADIUS := 22.0
const PILLAR_RADIUS := 80.0
const PILLARS: Array[Vector2] = [
	Vector2(500, 400),
	Vector2(1200, 350),
	Vector2(1900, 400),
	Vector2(1200, 800),
	Vector2(500, 1200),
	Vector2(1200, 1250),
	Vector2(1900, 1200),
]
const STRIDE := 10.0
const RELOAD_STEPS := 10


static func read(room: RoomraftRoom) -> Variant:
	return room.own.me if room.own else null


static func step(body: Dictionary, keys: Dictionary) -> Dictionary:
	var stride := STRIDE / maxf(sqrt(keys.dx * keys.dx + keys.dy * keys.dy), 1.0)
	body.x = clampf(body.x + keys.dx * stride, RADIUS, WIDTH - RADIUS)
	body.y = clampf(body.y + keys.dy * stride, RADIUS, HEIGHT - RADIUS)
	for pillar: Vector2 in PILLARS:
		var across: float = body.x - pillar.x
		var down: float = body.y - pillar.y
		var push := (PILLAR_RADIUS + RADIUS) / maxf(sqrt(across * across + down * down), 1.0)
		if push > 1.0:
			body.x = pillar.x + across * push
			body.y = pillar.y + down * push
	var fires: bool = keys.get("fire") != null and body.reload == 0
	body.reload = RELOAD_STEPS if fires else maxi(body.reload - 1, 0)
	return body
