package jdbc

import (
	"slices"
	"strings"
)

// dataType is a type of the columns that the sink creates, under the name that sqlType gives it. It is zero for any other type.
type dataType struct {
	name  string
	scale int // of a DECIMAL in MySQL
}

var textType = dataType{name: "TEXT"}

// widenings are the chains of types in which each holds all values of those before it. TEXT holds any value.
// A column only moves up, so records that are replayed, or that arrive out of order, still fit.
var widenings = [][]string{
	{"BOOLEAN", "SMALLINT", "INT", "BIGINT", "DECIMAL"},
	{"BOOLEAN", "SMALLINT", "INT", "DOUBLE PRECISION", "DECIMAL"},
	{"BOOLEAN", "SMALLINT", "REAL", "DOUBLE PRECISION", "DECIMAL"},
	{"DATE", "TIMESTAMP", "TIMESTAMPTZ"},
	{"TIME", "INTERVAL"},
}

// above returns a type and those that hold all its values, except for TEXT.
func above(name string) []string {
	all := []string{name}
	for _, chain := range widenings {
		if at := slices.Index(chain, name); at >= 0 {
			all = append(all, chain[at+1:]...)
		}
	}
	return all
}

// common returns the narrowest type that holds the values of two types.
func common(a, b dataType) dataType {
	if a == b {
		return a
	}
	itemA, arrayA := strings.CutSuffix(a.name, "[]")
	itemB, arrayB := strings.CutSuffix(b.name, "[]")
	if arrayA && arrayB && itemA != "BOOLEAN" && itemB != "BOOLEAN" {
		return dataType{name: common(dataType{name: itemA}, dataType{name: itemB}).name + "[]"}
	}
	best := textType
	for _, name := range above(a.name) {
		if slices.Contains(above(b.name), name) && (best == textType || slices.Contains(above(name), best.name)) {
			best = dataType{name, max(a.scale, b.scale)}
		}
	}
	return best
}

func (t dataType) isFloat() bool { return t.name == "REAL" || t.name == "DOUBLE PRECISION" }

// beyondDay reports whether a field is a TIME of MySQL that is negative or above 24 hours.
func beyondDay(f field) bool {
	if f.logical != "TIME" || f.value.IsNull() || f.unavailable {
		return false
	}
	text := f.value.Str()
	return strings.HasPrefix(text, "-") || strings.IndexByte(text, ':') > 2 || text > "24:00:00"
}
