package javaregex

import (
	"fmt"
	"strings"
	"testing"
)

func TestAnExpressionThatTakesMuchMemoryIsRefused(t *testing.T) {
	if _, err := Parse(strings.Repeat("a{1000}", 300)); err == nil || !strings.Contains(err.Error(), "memory") {
		t.Error(err)
	}
	var names []string
	for i := range 2000 {
		names = append(names, fmt.Sprintf("%04d.shop.orders.v1", i))
	}
	if _, err := Parse(strings.Join(names, "|")); err != nil {
		t.Errorf("a long list of names: %.100v", err)
	}
}

func TestTheLimitHoldsForTheBacktrackingEngine(t *testing.T) {
	if _, err := Parse("(?=a)" + strings.Repeat("(a)", 100_000)); err == nil || !strings.Contains(err.Error(), "memory") {
		t.Errorf("%.100v", err)
	}
}

func TestReplacementsCannotMultiplyAText(t *testing.T) {
	s, err := parse(t, "a").Substitution(strings.Repeat("b", 5000))
	if err != nil {
		t.Fatal(err)
	}
	if out, err := s.All(strings.Repeat("a", 5000)); err == nil {
		t.Errorf("the text has grown to %d bytes", len(out))
	}
}
