package jdbc

import (
	"net"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
)

// PostgreSQL refuses a login with a wrong value in options with 22023, which is also a code of wrong data.
func TestARefusedLoginRejectsNoRecord(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	go func() {
		for conn, err := server.Accept(); err == nil; conn, err = server.Accept() {
			backend := pgproto3.NewBackend(conn, conn)
			backend.ReceiveStartupMessage()
			backend.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "22023", Message: "invalid value for parameter"})
			backend.Flush()
			conn.Close()
		}
	}()
	k := connecttest.NewSink(t, Sink, map[string]string{"connection.url": "postgres://u@" + server.Addr().String() + "/d?sslmode=disable"})
	err = k.Err(connect.SinkRecord{Record: connect.Record{Topic: "t", Value: connect.Free(map[string]any{"id": 1})}})
	if !strings.Contains(err.Error(), "22023") || len(k.Rejected()) > 0 {
		t.Errorf("%d records are rejected: %v", len(k.Rejected()), err)
	}
}
