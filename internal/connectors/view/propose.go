package view

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// Proposal finds a type for a column from its values. The zero value has seen none.
type Proposal struct {
	name  string // "" until a value is not null
	scale int
}

// Observe looks at one more value.
func (p *Proposal) Observe(v plan.Value) {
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

// Type returns the proposed type, or "" if all values were null. A decimal gets room for at least 18 digits before its point.
func (p *Proposal) Type() string {
	if p.name == "numeric" {
		return fmt.Sprintf("numeric(%d,%d)", max(38, 18+p.scale), p.scale)
	}
	return p.name
}
