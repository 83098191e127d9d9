package connect

import (
	_ "embed"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace-io/millrace/conformance/maven"
	"github.com/millrace-io/millrace/conformance/process"
	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
)

var (
	//go:embed drivers/protobuf/pom.xml
	protobufPom []byte
	//go:embed drivers/protobuf/Write.java
	protobufWriter []byte
)

// Confluent's converter sets the fields of messages of Google's library for Java. What that writes of the same content is what ours has written.
func TestProtobufBytesAreJavas(t *testing.T) {
	item := sdk.StructOf("shop.Item", sdk.Field{Name: "small", Schema: sdk.Int8Schema}, sdk.Field{Name: "text", Schema: sdk.StringSchema})
	color := sdk.StringSchema.Named("Color").WithParam("io.confluent.connect.protobuf.Enum", "Color").WithParam("io.confluent.connect.protobuf.Enum.RED", "0").WithParam("io.confluent.connect.protobuf.Enum.BLUE", "5")
	union := sdk.StructOf("io.confluent.connect.protobuf.Union.what", sdk.Field{Name: "number", Schema: sdk.Int64Schema.Optional()}, sdk.Field{Name: "word", Schema: sdk.StringSchema.Optional()})
	s := sdk.StructOf("shop.All",
		sdk.Field{Name: "i16", Schema: sdk.Int16Schema}, sdk.Field{Name: "i32", Schema: sdk.Int32Schema}, sdk.Field{Name: "i64", Schema: sdk.Int64Schema},
		sdk.Field{Name: "f32", Schema: sdk.Float32Schema}, sdk.Field{Name: "f64", Schema: sdk.Float64Schema}, sdk.Field{Name: "yes", Schema: sdk.BoolSchema},
		sdk.Field{Name: "raw", Schema: sdk.BytesSchema}, sdk.Field{Name: "price", Schema: sdk.Decimal(3)}, sdk.Field{Name: "day", Schema: sdk.DateSchema},
		sdk.Field{Name: "clock", Schema: sdk.TimeSchema}, sdk.Field{Name: "at", Schema: sdk.TimestampSchema}, sdk.Field{Name: "one", Schema: item.Optional()},
		sdk.Field{Name: "many", Schema: sdk.ArrayOf(item)}, sdk.Field{Name: "packed", Schema: sdk.ArrayOf(sdk.Int64Schema)}, sdk.Field{Name: "tags", Schema: sdk.MapOf(sdk.StringSchema, sdk.Int32Schema)},
		sdk.Field{Name: "color", Schema: color}, sdk.Field{Name: "what", Schema: union.Optional()}, sdk.Field{Name: "last", Schema: sdk.StringSchema.Optional()})

	text := ""
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Schema string }
		if err := json.NewDecoder(r.Body).Decode(&body); err == nil && body.Schema != "" {
			text = body.Schema
		}
		w.Header().Set("Content-Type", "application/vnd.schemaregistry.v1+json")
		fmt.Fprint(w, `{"id":1}`)
	}))
	defer registry.Close()
	for _, setting := range []string{"", "optional.for.nullables", "wrapper.for.nullables"} {
		props := map[string]string{"schema.registry.url": registry.URL}
		if setting != "" {
			props[setting] = "true"
		}
		c, err := convert.Protobuf.Config.Parse(props)
		if err != nil {
			t.Fatal(err)
		}
		converter, err := convert.Protobuf.New(c, sdk.ForValue)
		if err != nil {
			t.Fatal(err)
		}
		random := rand.New(rand.NewPCG(7, 7))
		integer := func(bits int) int64 { // all lengths, and 0 often
			return int64(random.Uint64()) >> (64 - bits + random.IntN(bits))
		}
		word := func() sdk.Value { return sdk.StringValue(strings.Repeat("ü", random.IntN(3))) }
		items := func() sdk.Value { return sdk.StructValue(item, sdk.Int8Value(int8(integer(8))), word()) }
		maybe := func(v sdk.Value) sdk.Value {
			if random.IntN(3) == 0 {
				return sdk.Value{}
			}
			return v
		}
		var lines []string
		for range 300 {
			var many, packed []sdk.Value
			var tags []sdk.Entry
			for i := range random.IntN(4) {
				many, packed = append(many, items()), append(packed, sdk.Int64Value(integer(64)))
				tags = append(tags, sdk.Entry{Key: sdk.StringValue(strings.Repeat("k", i)), Value: sdk.Int32Value(int32(integer(32)))})
			}
			what := sdk.StructValue(union, sdk.Int64Value(integer(64)), sdk.Value{})
			if random.IntN(2) == 0 {
				what = sdk.StructValue(union, sdk.Value{}, word())
			}
			v := sdk.StructValue(s, sdk.Int16Value(int16(integer(16))), sdk.Int32Value(int32(integer(32))), sdk.Int64Value(integer(64)),
				sdk.Float32Value(float32(integer(24))/8), sdk.Float64Value(float64(integer(50))/8), sdk.BoolValue(random.IntN(2) == 0),
				sdk.BytesValue([]byte(strings.Repeat("\x00", random.IntN(3)))), sdk.DecimalValue(big.NewInt(integer(64))), sdk.Int32Value(int32(random.IntN(40_000)-20_000)),
				sdk.Int32Value(int32(random.IntN(86_400_000))), sdk.Int64Value(integer(46)), maybe(items()),
				sdk.ArrayValue(many...), sdk.ArrayValue(packed...), sdk.MapValue(tags...), sdk.StringValue([]string{"RED", "BLUE"}[random.IntN(2)]), maybe(what), maybe(word()))
			data, err := converter.Encode(nil, "t", nil, sdk.Struct(s, v.StructFields()...))
			if err != nil {
				t.Fatal(err)
			}
			if hex.EncodeToString(data[:6]) != "000000000100" { // the id of the schema, and its first message
				t.Fatalf("a record begins with %x", data[:6])
			}
			lines = append(lines, hex.EncodeToString(data[6:]))
		}

		parsed, err := protobuf.Parse(text, nil)
		if err != nil {
			t.Fatal(err)
		}
		var set descriptorpb.FileDescriptorSet
		seen := map[string]bool{}
		var add func(f protoreflect.FileDescriptor)
		add = func(f protoreflect.FileDescriptor) { // what a file needs comes before it
			if seen[f.Path()] {
				return
			}
			seen[f.Path()] = true
			for i := range f.Imports().Len() {
				add(f.Imports().Get(i))
			}
			set.File = append(set.File, protodesc.ToFileDescriptorProto(f))
		}
		add(parsed.File())
		descriptors, err := proto.Marshal(&set)
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		for name, content := range map[string][]byte{"set": descriptors, "messages": []byte(strings.Join(lines, "\n") + "\n"), "Write.java": protobufWriter} {
			if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		out, errOut, err := process.Run(3*time.Minute, "java", "-cp", maven.Jars(t, "protobuf", protobufPom)+"/*", filepath.Join(dir, "Write.java"), filepath.Join(dir, "set"), filepath.Join(dir, "messages"))
		if err != nil {
			t.Fatalf("%v\n%s", err, errOut)
		}
		theirs := strings.Fields(out)
		if len(theirs) != len(lines) {
			t.Fatalf("%d messages came back of %d", len(theirs), len(lines))
		}
		for i := range lines {
			if theirs[i] != lines[i] {
				t.Fatalf("%s: message %d\nours: %s\njava: %s\n%s", setting, i, lines[i], theirs[i], text)
			}
		}
	}
}
