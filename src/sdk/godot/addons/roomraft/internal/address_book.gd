extends RefCounted
# The addresses of a cluster: those that the game gave, those that servers announced, and which of
# them have failed.

const _Address := preload("address.gd")
const _Platform := preload("platform.gd")

# The newest announcement, and a few from earlier ones: a server may have been restarting.
const LEARNED_MAX := 5
const FAILURE_KEPT_MS := 60_000.0

var _platform: _Platform
var _given: Array[String] = []
# Newest first.
var _learned: Array[String] = []
# When each URL failed, oldest first.
var _failed_at := {}


func _init(platform: _Platform) -> void:
	_platform = platform


# Returns what is wrong with the addresses, if anything.
func give(addresses: PackedStringArray) -> String:
	var urls: Array[String] = []
	for address: String in addresses:
		urls.append(_Address.resolve(address))
		if urls[-1].is_empty():
			return 'invalid address "%s": use a URL or host:port' % _Address.without_query(address)
	if urls.is_empty():
		return "the client needs the address of a server, such as wss://play.example.com"
	if urls != _given:
		_given = urls
		_learned.clear()
	return ""


# All addresses in the order to try them: given ones, learned ones, then those that have failed.
func ordered() -> Array[String]:
	var urls: Array[String] = []
	var ranks: Array[float] = []
	for url: String in _given:
		var rank := _platform.random()
		var place := ranks.bsearch(rank, false)
		ranks.insert(place, rank)
		urls.insert(place, url)
	urls.append_array(_learned)
	for url: String in _failed_at:
		if has_failed(url) and url in urls:
			urls.erase(url)
			urls.append(url)
	return urls


func learn(addresses: Array, from: String) -> void:
	var given_hosts := _given.map(_Address.host)
	var urls: Array[String] = []
	for address: String in addresses + _learned:
		var url := _Address.resolve_redirect(address, from)
		if url and url not in urls and _Address.host(url) not in given_hosts:
			urls.append(url)
	_learned = urls.slice(0, LEARNED_MAX)


func is_learned(url: String) -> bool:
	return url in _learned


func has_failed(url: String) -> bool:
	return _platform.now_ms() - _failed_at.get(url, -INF) < FAILURE_KEPT_MS


func on_failed(url: String) -> void:
	for known: String in _failed_at.keys():
		if known == url or not has_failed(known):
			_failed_at.erase(known)
	_failed_at[url] = _platform.now_ms()


func on_connected(url: String) -> void:
	_failed_at.erase(url)
