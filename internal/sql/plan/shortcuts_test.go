package plan

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

var edgeNumbers = []string{"0", "-0", "0.0", "7", "7.0", "-7.50", "0.001", "1e2", "100", "999999999999999999", "99999999999999999.9",
	"922337203685477580.7", "922337203685477581", "-922337203685477581", "9223372036854775807", "-9223372036854775808", "9223372036854775808"}

func TestReadIntoGivesWhatReadGives(t *testing.T) {
	for id := range TypeMap + 1 {
		for _, json := range append([]string{"", "null", "true", `""`, `"A"`, `"a\n"`, nanJSON, "{}", "[1]"}, edgeNumbers...) {
			typ, got := Type{ID: id}, TextOf("stale")
			if typ.readInto(&got, json); !got.identical(typ.read(json)) {
				t.Errorf("%s as %s is %#v, want %#v", json, id, got, typ.read(json))
			}
		}
	}
}

func TestSmallNumbersAreComparedAddedAndGroupedAsLargeOnes(t *testing.T) {
	for _, x := range edgeNumbers {
		for _, y := range edgeNumbers {
			a, b := fromJSON(x), fromJSON(y)
			want := compareNumbers(a, b)
			if order, ok := compareSmall(&a, &b); ok && order != want {
				t.Errorf("%s and %s have the order %d, want %d", x, y, order, want)
			}
			if same := string(a.AppendJoinKey(nil)) == string(b.AppendKey(nil)); same != (want == 0) {
				t.Errorf("%s and %s have the same key: %t", x, y, same)
			}
			sum, err := calculate('+', a, b)
			if before := a; a.addSmall(&b) && (err != nil || !a.identical(sum)) || a != before && !a.identical(sum) {
				t.Errorf("%s + %s is %v, want %v, %v", x, y, a, sum, err)
			}
		}
	}
}

func TestAPackedValueKeepsAllItsParts(t *testing.T) {
	if fields := reflect.TypeFor[Value]().NumField(); fields != 8 {
		t.Fatalf("a Value has %d fields; AppendPacked and Unpack must know each", fields)
	}
	row := []Value{{}, plainText("a"), {Kind: Clock, payload: true, scale: -1, s: "b"}, floatOf(TypeReal, -0.1)}
	for _, json := range edgeNumbers {
		row = append(row, fromJSON(json))
	}
	slots, got := rand.New(rand.NewPCG(1, 0)).Perm(len(row)), make([]Value, len(row))
	if Unpack(AppendPacked(nil, row, slots), got, slots); !slices.EqualFunc(got, row, Value.identical) {
		t.Errorf("got %#v, want %#v", got, row)
	}
}
