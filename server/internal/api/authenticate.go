package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// SaslHandshake, versions 0 to 1, and SaslAuthenticate, versions 0 to 2, on listeners where clients do not log in (login.go has the others).
// Kafka refuses these requests there, so that a client with
// the wrong security.protocol fails at once and says why; one whose connection is closed tries for ever.

func saslHandshake(*call, *wire.SaslHandshakeRequest) wire.Message {
	response := wire.NewSaslHandshakeResponse()
	response.ErrorCode = kafka.IllegalSaslState
	return response
}

func saslAuthenticate(*call, *wire.SaslAuthenticateRequest) wire.Message {
	response := wire.NewSaslAuthenticateResponse()
	err := kafka.IllegalSaslState.Errorf("clients do not log in here: the security protocol of the listener is not SASL_PLAINTEXT or SASL_SSL")
	response.ErrorCode, response.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
	return response
}
