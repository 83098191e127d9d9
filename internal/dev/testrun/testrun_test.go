package testrun

import "testing"

func TestSeedComesFromTheEnvironment(t *testing.T) {
	t.Setenv("SEED", "42")
	if seed := Seed(t); seed != 42 {
		t.Errorf("the seed is %d, want 42", seed)
	}
}
