package testrun

import (
	"flag"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"testing"
)

// Whole reports whether long test tables run in full, which they do in a long run and when $WHOLE is set, as by .ci/run. Otherwise they run
// a sample. $WHOLE is ignored under the race detector, since CI also runs the full tables without it.
func Whole() bool {
	return Long() || !Race && os.Getenv("WHOLE") != ""
}

// Size returns whole where tables run whole, and otherwise sample.
func Size[T any](sample, whole T) T {
	if Whole() {
		return whole
	}
	return sample
}

// Sample returns a function that decides for each row of a table whether it runs. It draws one in n by the test's seed, or all.
func Sample(t testing.TB, n int) (drawn func() bool) {
	t.Helper()
	if Whole() {
		return func() bool { return true }
	}
	rng := rand.New(rand.NewPCG(Seed(t), 0))
	return func() bool { return rng.IntN(n) == 0 }
}

// Overlap lets eight parallel tests run at a time. TestMain calls it in a package whose parallel tests mostly wait, as for elections.
// Go's default is one for each core. It stays under the race detector, where such tests are busy, and -parallel overrides both.
func Overlap() {
	if Race {
		return
	}
	if err := flag.Set("test.parallel", strconv.Itoa(max(8, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
}
