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
