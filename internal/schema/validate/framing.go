package validate

import (
	"encoding/binary"
	"strconv"

	"github.com/millrace-io/millrace/registry/format"
)

// Confluent's serializers name a schema in one of two forms, either before the payload or in a header of the record:
//
//	0x00 │ id, 4 bytes    │ message index, only in Protobuf
//	0x01 │ GUID, 16 bytes │ message index, only in Protobuf

// The headers that name the schema of a key and of a value.
const KeyHeader, ValueHeader = "__key_schema_id", "__value_schema_id"

// ID names a schema by its number, or by its GUID if that is not zero.
type ID struct {
	Number int32
	GUID   format.Hash
}

func (id ID) String() string {
	if id.GUID != (format.Hash{}) {
		return id.GUID.String()
	}
	return strconv.Itoa(int(id.Number))
}

// CutID returns the id with which a key, a value or a header begins, and what follows it.
func CutID(b []byte) (id ID, rest []byte, found bool) {
	switch {
	case len(b) >= 5 && b[0] == 0:
		return ID{Number: int32(binary.BigEndian.Uint32(b[1:]))}, b[5:], true
	case len(b) >= 17 && b[0] == 1:
		return ID{GUID: format.Hash(b[1:17])}, b[17:], true
	}
	return ID{}, b, false
}

// Value is a key or a value without its id.
type Value struct {
	Payload []byte
	// InHeader says that the id was in a header. The message index is then Index, the rest of that header, and does not precede Payload.
	InHeader bool
	Index    []byte
}
