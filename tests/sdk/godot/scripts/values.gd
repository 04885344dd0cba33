extends "suite.gd"
# What Godot's JSON and strings get wrong, and how values are smoothed and compared.

const Compact := preload("res://addons/roomraft/internal/compact.gd")
const Json := preload("res://addons/roomraft/internal/json.gd")


func test_whole_numbers_are_integers_both_ways() -> void:
	expect({3: "found"}.get(Json.parse("[3]")[0]), "found")
	expect(Json.stringify({2.0: [3.0, 0.5, -0.0]}), '{"2":[3,0.5,0]}')


func test_large_ids_are_sent_exactly_and_rounded_ones_do_not_pass_for_integers() -> void:
	expect(Json.stringify(9_007_199_254_740_993), "9007199254740993")
	expect(typeof(Json.parse("9007199254740993")), TYPE_FLOAT)
	expect(Json.parse('"9007199254740993"').to_int(), 9_007_199_254_740_993)


func test_doubles_are_sent_with_all_digits() -> void:
	expect(Json.stringify([0.1 + 0.2, 1.0 / 3.0]), "[0.30000000000000004,0.3333333333333333]")


func test_control_characters_are_escaped_as_json_requires() -> void:
	expect(Json.stringify("\u0001\u000b\u001f\n\\v\\\u000b"), r'"\u0001\u000b\u001f\n\\v\\\u000b"')


func test_engine_types_become_json() -> void:
	var values := [INF, NAN, Vector2(1, 0.5), Vector3i.UP, PackedByteArray([7]), {&"a": &"b"}]
	expect(Json.stringify(values), '[null,null,{"x":1,"y":0.5},{"x":0,"y":1,"z":0},[7],{"a":"b"}]')
	expect(Json.plain(Color.RED), {"r": 1, "g": 0, "b": 0, "a": 1})


func test_a_zero_in_a_text_cuts_nothing_off() -> void:
	expect(Json.parse(r'["a\u0000b", "\\u0000"]'), ["a\ufffdb", r"\u0000"])


func test_keys_that_differ_only_in_a_zero_keep_their_places() -> void:
	var whole := [36, 114, 102, 0, 10, 3, 2, 0, 5, 6, 0xef, 0xbf, 0xbd, 5, 2, 120, 5]
	var state: Dictionary = Compact.new(whole).read(null)
	expect(Compact.new([36, 114, 102, 1, 2, 2 << 3 | 1, 0, 7]).read(state).x, true)


func test_vectors_and_quaternions_are_smoothed_unless_they_jump() -> void:
	var turned := Quaternion(Vector3.UP, 1.0)
	var before := {"at": Vector2.ZERO, "far": Vector3.ZERO, "turn": Quaternion.IDENTITY}
	var after := {"at": Vector2(8, 0), "far": Vector3(200, 0, 0), "turn": turned}
	var mixed: Dictionary = RoomraftSmoothing.new()._blend(before, after, 0.5)
	expect([mixed.at, mixed.far], [Vector2(4, 0), Vector3.ZERO])
	expect(mixed.turn.is_equal_approx(Quaternion(Vector3.UP, 0.5)), true)


func test_a_step_that_differs_from_the_servers_is_named() -> void:
	var trace := [0, 1, 3].map(func(x: int) -> Dictionary: return {"input": 1, "own": {"x": x}})
	var read := func(room: RoomraftRoom) -> Dictionary: return room.own
	var step := func(body: Dictionary, dx: int) -> Dictionary: return {"x": body.x + dx}
	var found := RoomraftPrediction.check(trace, read, step)
	expect(found, 'step 2, with 1 from { "x": 1 }: value.x is 2 here, and 3 on the server')
	expect(RoomraftPrediction.check(trace, read, step, 1.0), "")
	expect(RoomraftPrediction.check([], read, step), "the trace has no steps")
