package finding

// The findings about the requests of clients.

// Verdict: harmless.
var NodeClientRefused = define(Kind{
	Code:     "node.client_refused",
	Severity: Warning,
	Meaning: "A broker has refused a request version of a client, or could not convert records to the client's old message format. " +
		"Some clients report no error then, although they store or read nothing.",
	Remedy: "Upgrade the client, or correct the protocol version in its settings, such as api_version in kafka-python or Version in sarama.",
})
