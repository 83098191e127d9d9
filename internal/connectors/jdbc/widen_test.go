package jdbc

import "testing"

// Replayed records must not alter a column again, and the order of two tasks' records must not matter.
func TestWideningSettles(t *testing.T) {
	names := append([]string{"INT[]", "BIGINT[]", "TEXT[]", "BOOLEAN[]"}, postgresTypes...)
	for _, x := range names {
		for _, y := range names {
			a, b := dataType{name: x}, dataType{name: y}
			if both := common(a, b); both != common(b, a) || common(both, a) != both || common(both, b) != both {
				t.Errorf("%s and %s give %v, which does not hold both", x, y, both)
			}
		}
	}
	for _, c := range [][3]string{
		{"INT", "BIGINT", "BIGINT"}, {"INT", "REAL", "DOUBLE PRECISION"}, {"BIGINT", "REAL", "DECIMAL"}, {"DATE", "TIMESTAMP", "TIMESTAMP"},
		{"DATE", "INT", "TEXT"}, {"INT[]", "BIGINT[]", "BIGINT[]"}, {"INT[]", "INT", "TEXT"},
	} {
		if got := common(dataType{name: c[0]}, dataType{name: c[1]}); got.name != c[2] {
			t.Errorf("%v: got %v", c, got)
		}
	}
}
