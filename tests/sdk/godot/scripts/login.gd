extends "suite.gd"
# The arguments are a `wss:` address, its certificate, the login of "ada", and a guest's token
# and id.


func test_a_login_over_tls_is_accepted_or_refused() -> void:
	var client := new_client()
	var certificate := X509Certificate.new()
	expect(certificate.load(arguments[1]), OK)
	client.tls_options = TLSOptions.client(certificate)
	expect_error((await client.join_or_create("relay")).error, "UNAUTHORIZED", "Authenticate")
	client.login_token = "forged"
	expect_error((await client.join_or_create("relay")).error, "UNAUTHORIZED", "token")
	client.login_token = arguments[2]
	expect((await client.join_or_create("relay")).player_id, "ada")
	client.login_token = arguments[3]
	expect((await client.join_or_create("relay")).player_id, arguments[4])


func test_an_unknown_certificate_is_refused() -> void:
	var client := new_client()
	client.timeout = 2.0
	var room := await client.join_or_create("relay")
	expect([room.error.is_temporary(), arguments[0] in room.error.message], [true, true])
