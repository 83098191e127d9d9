package main

import (
	"strings"
	"testing"
)

func TestASystemCallThatWindowsLacksIsReported(t *testing.T) {
	if err := check("darwin", "./testdata/flock"); err != nil {
		t.Errorf("macOS: %v", err)
	}
	if err := check("windows", "./testdata/flock"); err == nil || !strings.Contains(err.Error(), "undefined: syscall.Flock") {
		t.Errorf("Windows: %v", err)
	}
}
