package server

import (
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestMain(m *testing.M) {
	testrun.Overlap()
	m.Run()
}

// instanceFor is New for the tests that read the state of a node.
func instanceFor(cfg *Config, options ...Option) (*instance, error) {
	s, err := New(cfg, options...)
	if err != nil {
		return nil, err
	}
	return s.impl.(*instance), nil
}
