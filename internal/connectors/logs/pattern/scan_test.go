package pattern

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/system/work"
)

func TestAScanFindsWhatSingleSearchesFind(t *testing.T) {
	random, letters := rand.New(rand.NewPCG(1, 2)), []rune("aab==  (()\"\\\né")
	for _, expr := range []string{
		`((?:\\.|[^= ])+) *= *(?:"((?:\\.|[^"])+)?"|\(((?:\\.|[^)])+)?\)|((?:\\.|[^ ])+))?(?: |$)`,
		`((?:(?!=+| +b)(?:\\.|.))+)=+(?:\(([^)]+)?\)|((?:(?! +b).)+))?(?: +b|$)`,
		`a*b|a`, `(a|=?)*b|\Ga`, `(a?=?)*b|(?>a+)(?=.*b)`, `(?<=a)=*`,
	} {
		re := MustCompile(expr)
		for range 1000 {
			runes := make([]rune, random.IntN(40))
			for i := range runes {
				runes[i] = letters[random.IntN(len(letters))]
			}
			s := string(runes)
			scan := re.Scan(s)
			scan.steps = -1
			for from := 0; ; {
				got, want := scan.Find(new(work.Account), nil, from), re.Find(nil, nil, s, from)
				if !slices.Equal(got, want) {
					t.Fatalf("%s on %q from %d: %v, want %v", expr, s, from, got, want)
				}
				if got == nil {
					break
				}
				from = after(s, got)
			}
		}
	}
}
