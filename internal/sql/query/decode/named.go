package decode

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// Key decodes a key in the format that a statement names. Numbers are big-endian, as Kafka's serializers write them.
func Key(b []byte, format syntax.KeyFormat) plan.Datum {
	var json []byte
	switch {
	case b == nil, format == syntax.KeyText:
		return plan.Datum{Bytes: b}
	case format == syntax.KeyBytes:
		return plan.Datum{Bytes: b, Form: plan.Binary}
	case format == syntax.KeyInt16 && len(b) == 2:
		json = strconv.AppendInt(nil, int64(int16(binary.BigEndian.Uint16(b))), 10)
	case format == syntax.KeyInt32 && len(b) == 4:
		json = strconv.AppendInt(nil, int64(int32(binary.BigEndian.Uint32(b))), 10)
	case format == syntax.KeyInt64 && len(b) == 8:
		json = strconv.AppendInt(nil, int64(binary.BigEndian.Uint64(b)), 10)
	case format == syntax.KeyFloat32 && len(b) == 4:
		json = strconv.AppendFloat(nil, float64(math.Float32frombits(binary.BigEndian.Uint32(b))), 'g', -1, 32)
	case format == syntax.KeyFloat64 && len(b) == 8:
		json = strconv.AppendFloat(nil, math.Float64frombits(binary.BigEndian.Uint64(b)), 'g', -1, 64)
	default:
		return plan.Datum{Bytes: b, Form: plan.Binary, Err: fmt.Errorf("its key has %d bytes, so it is no %s", len(b), format)}
	}
	return plan.Datum{Bytes: json, Form: plan.Schema}
}
