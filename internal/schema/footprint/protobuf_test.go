package footprint

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/millrace-io/millrace/internal/system/work"
)

func TestAnAnyIsChargedAsItsLastTypeSays(t *testing.T) {
	field := func(number protowire.Number, content []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), content)
	}
	list := field(1, []byte("x/"+new(structpb.ListValue).ProtoReflect().Descriptor().FullName()))
	unknown, value := field(1, []byte("x/Unknown")), field(2, bytes.Repeat(field(1, nil), 200_000))
	for name, c := range map[string]struct {
		fields  [][]byte
		allowed bool
	}{
		"an unknown type, whose value stays bytes": {[][]byte{unknown, value}, true},
		"many messages":            {[][]byte{list, value}, false},
		"the type after the value": {[][]byte{unknown, value, list}, false},
	} {
		account, types := &work.Account{Bytes: RecordBytes}, dynamicpb.NewTypes(protoregistry.GlobalFiles)
		if Protobuf(account, types, new(anypb.Any).ProtoReflect().Descriptor(), bytes.Join(c.fields, nil)) != c.allowed {
			t.Errorf("%s: %d bytes are charged", name, account.Used())
		}
	}
}
