package nodetest_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Before a login nothing but ApiVersions is answered, and no large request is taken; one that ran out ends the connection, unless the
// client logs in again in time.
func TestLoginsOverTheWire(t *testing.T) {
	synctest.Test(t, logins)
}

func logins(t *testing.T) {
	s, said := inBubble(t, "listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT", "sasl.enabled.mechanisms", "PLAIN",
		"sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="secret";`, "connections.max.reauth.ms", "1500")
	dial := func() *rawClient {
		c, err := s.Dial(t.Context(), "PLAINTEXT")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(20 * time.Second))
		return &rawClient{t, c}
	}
	for key := range wire.APIKey(100) {
		if key == wire.KeyApiVersions || key == wire.KeySaslHandshake {
			continue
		}
		if c := dial(); c.ask(key, 0, nil) != nil {
			t.Errorf("%s is answered before a login", key)
		}
	}
	if dial().ask(wire.KeyApiVersions, 0, nil) == nil {
		t.Error("ApiVersions is not answered before a login")
	}
	c := dial()
	if c.Write([]byte{0, 16, 0, 0, 0, 18}); c.read() != nil { // ApiVersions of a megabyte
		t.Error("a large request is taken before a login")
	}

	token := []byte("\x00admin\x00secret")
	handshake := func(c *rawClient, version int16) {
		t.Helper()
		if answer := c.ask(wire.KeySaslHandshake, version, []byte("\x00\x05PLAIN")); len(answer) < 6 || answer[4] != 0 || answer[5] != 0 {
			t.Fatalf("the handshake is answered with %v", answer)
		}
	}
	logIn := func(c *rawClient) {
		t.Helper()
		handshake(c, 1)
		answer := c.ask(wire.KeySaslAuthenticate, 1, append([]byte{0, 0, 0, byte(len(token))}, token...))
		if want := []byte{0, 0, 255, 255, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 5, 220}; len(answer) < 4 || !bytes.Equal(answer[4:], want) { // good for 1500 ms
			t.Fatalf("the login is answered with %v", answer)
		}
	}
	works := func(c *rawClient) bool { return c.ask(wire.KeyListGroups, 0, nil) != nil }
	lapses, stays := dial(), dial()
	logIn(lapses)
	logIn(stays)
	if !works(lapses) || !works(stays) {
		t.Fatal("a client that is in is not answered")
	}
	time.Sleep(1100 * time.Millisecond)
	logIn(stays)
	time.Sleep(600 * time.Millisecond)
	if works(lapses) {
		t.Error("a login that ran out is still good")
	}
	if !works(stays) {
		t.Error("a login that was renewed is not good")
	}

	often := dial()
	logIn(often)
	logIn(often) // the first renewal may come at once
	if answer := often.ask(wire.KeySaslHandshake, 1, []byte("\x00\x05PLAIN")); len(answer) < 6 || answer[5] != byte(kafka.IllegalSaslState) {
		t.Errorf("a second renewal within a second is answered with %v", answer)
	}
	time.Sleep(time.Second)
	logIn(often)

	for key, body := range map[wire.APIKey][]byte{wire.KeyApiVersions: nil, wire.KeySaslHandshake: []byte("\x00\x05PLAIN")} {
		c := dial()
		handshake(c, 1)
		if answer := c.ask(key, 0, body); len(answer) < 6 || answer[5] != byte(kafka.IllegalSaslState) || c.read() != nil {
			t.Errorf("%s in the middle of a login is answered with %v, or the connection stays open", key, answer)
		}
	}

	old := dial()
	handshake(old, 0)
	old.Write(append([]byte{0, 0, 0, byte(len(token))}, token...))
	if answer := old.read(); answer == nil || len(answer) != 0 || !works(old) {
		t.Errorf("after version 0 of the handshake the answer is %v", answer)
	}
	old = dial()
	handshake(old, 0)
	if old.Write([]byte("\x00\x00\x00\x04\x00a\x00b")); old.read() != nil {
		t.Error("a wrong password is answered after version 0 of the handshake")
	}
	synctest.Wait()
	time.Sleep(time.Second) // the log has five lines a second of this kind
	wrong := dial()
	handshake(wrong, 1)
	begun := time.Now()
	if answer := wrong.ask(wire.KeySaslAuthenticate, 1, []byte("\x00\x00\x00\x0a\x00mallory\x00b")); len(answer) < 6 || answer[5] != byte(kafka.SaslAuthenticationFailed) || time.Since(begun) != 100*time.Millisecond {
		t.Errorf("after %s a wrong password is answered with %v", time.Since(begun), answer)
	}
	if wrong.read() != nil {
		t.Error("the connection goes on")
	}
	synctest.Wait()
	if said.times("mallory") != 1 {
		t.Error("the log does not say who could not log in")
	}
}

// rawClient writes requests as they are.
type rawClient struct {
	t *testing.T
	net.Conn
}

// ask returns the answer from its correlation id on; nil when the connection ends instead.
func (c *rawClient) ask(key wire.APIKey, version int16, body []byte) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(10+len(body)))
	b = binary.BigEndian.AppendUint16(b, uint16(key))
	b = binary.BigEndian.AppendUint16(b, uint16(version))
	c.Write(append(append(b, 0, 0, 0, 7, 255, 255), body...))
	return c.read()
}

func (c *rawClient) read() []byte {
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			c.t.Error("there is neither an answer nor an end")
		}
		return nil
	}
	answer := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(c, answer); err != nil {
		c.t.Error(err)
	}
	return answer
}
