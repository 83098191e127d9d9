package logical

import (
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestUnscaledAgreesWithBigNumbers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		n := new(big.Int).Lsh(big.NewInt(random.Int64N(5)-2), random.UintN(80))
		n.Add(n, big.NewInt(random.Int64N(3)-1))
		text := new(big.Rat).SetFrac(n, big.NewInt(1000)).FloatString(3 + random.IntN(3))
		if v, err := Unscaled([]byte(text), 3); err != nil || !v.Equal(connect.DecimalValue(n)) {
			t.Fatalf("%s: %x, %v", text, v.Bytes(), err)
		}
	}
}
