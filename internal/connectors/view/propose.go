package view

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// Proposal finds a type for a column. Its values decide where its type in the query does not, as for plain JSON.
type Proposal struct {
	Of plan.TypeID // the type in the query

	name  string // "" until a value is not null
	scale int
}

// Observe looks at one more value.
func (p *Proposal) Observe(v plan.Value) {
	if v.IsJSONNull() {
		return
	}
	name := "text"
	switch v.Kind {
	case plan.Null:
		return
	case plan.Bool:
		name = "boolean"
	case plan.Float:
		name = "double precision"
	case plan.Int, plan.Decimal:
		_, fraction, _ := strings.Cut(v.String(), ".")
		name, p.scale = "numeric", max(p.scale, len(fraction))
		if _, fits := integerText(64)(v); fits && fraction == "" {
			name = "bigint"
		}
	case plan.JSON:
		name = "jsonb"
	case plan.Bytes:
		name = "bytea"
	default:
		switch _, layout := timeOf(v); layout {
		case time.RFC3339Nano:
			name = "timestamptz"
		case localLayout:
			name = "timestamp"
		case time.DateOnly:
			name = "date"
		}
	}
	p.name = wider(p.name, name)
}

// wider returns the type for the values of two types.
func wider(a, b string) string {
	numbers := map[string]int{"bigint": 1, "numeric": 2, "double precision": 3}
	switch {
	case a == "" || a == b:
		return b
	case numbers[a] == 0 || numbers[b] == 0:
		return "text"
	case numbers[a] > numbers[b]:
		return a
	}
	return b
}

// Type returns the proposed type, or "" if it depends on the values and all were null.
// A decimal gets room for at least 18 digits before its point.
func (p *Proposal) Type() string {
	switch p.Of {
	case plan.TypeBool, plan.TypeBytea, plan.TypeDate, plan.TypeTimestamp, plan.TypeTimestampTZ, plan.TypeDouble:
		return p.Of.String()
	case plan.TypeInt, plan.TypeBigint:
		if p.name != "numeric" { // the integers of a query do not overflow
			return "bigint"
		}
	case plan.TypeReal:
		return "double precision"
	case plan.TypeText, plan.TypeChar, plan.TypeCitext, plan.TypeCollated, plan.TypeUUID, plan.TypeEnum, plan.TypeString,
		plan.TypeTime, plan.TypeInterval:
		return "text"
	case plan.TypeArray, plan.TypeRecord, plan.TypeMap:
		return "jsonb"
	}
	if p.name == "numeric" {
		return fmt.Sprintf("numeric(%d,%d)", max(38, 18+p.scale), p.scale)
	}
	return p.name
}
