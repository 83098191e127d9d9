package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

type result string

const (
	detected  result = "detected"
	survived  result = "survived"
	neverTrue result = "never true"
)

const noMutant = -1

// A suite is the test binary of one package, with all its mutants.
type suite struct {
	dir, scratch, binary string
	tests                []test // the fastest first
}

type test struct {
	name     string
	duration time.Duration
}

// newSuite builds the binary, and runs each test without a mutant to learn which conditions it makes true.
func newSuite(scratch string, mutants []condition) (*suite, error) {
	s := &suite{dir: mutants[0].dir, scratch: scratch, binary: filepath.Join(scratch, "tests")}
	overlay, err := instrument(scratch, mutants)
	if err != nil {
		return nil, err
	}
	if out, err := exec.Command("go", "test", "-C", s.dir, "-c", "-vet=off", "-overlay", overlay, "-o", s.binary).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the tests: %w\n%s", err, out)
	}
	names, err := s.command(noMutant, "", "-test.list", "^(Test|Fuzz|Example)").Output()
	if err != nil {
		return nil, fmt.Errorf("list the tests: %w", err)
	}
	for name := range strings.FieldsSeq(string(names)) {
		if err := os.Mkdir(filepath.Join(scratch, name), 0o700); err != nil {
			return nil, err
		}
		start := time.Now()
		if out, err := s.command(noMutant, name).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%s fails without a mutant: %w\n%s", name, err, out)
		}
		s.tests = append(s.tests, test{name, time.Since(start)})
	}
	slices.SortFunc(s.tests, func(a, b test) int { return cmp.Compare(a.duration, b.duration) })
	return s, nil
}

// command runs one test. Its memory is limited to 2 GiB, because a mutant can turn a loop that allocates into an endless one.
func (s *suite) command(mutant int, name string, flags ...string) *exec.Cmd {
	arguments := []string{"-c", `ulimit -d 2097152; exec "$0" "$@"`, s.binary, "-test.failfast", "-test.run", "^" + name + "$"}
	cmd := exec.Command("sh", append(arguments, flags...)...)
	cmd.Dir = s.dir
	cmd.Env = append(cmd.Environ(), "MUTANT="+strconv.Itoa(mutant), "REACHED="+filepath.Join(s.scratch, name), "TMPDIR="+s.scratch)
	return cmd
}

func (s *suite) try(mutant int) result {
	outcome := neverTrue
	for _, t := range s.tests {
		if _, err := os.Stat(filepath.Join(s.scratch, t.name, strconv.Itoa(mutant))); err != nil {
			continue
		}
		timeout := 5*time.Second + 10*t.duration
		if s.command(mutant, t.name, "-test.timeout", timeout.String()).Run() != nil {
			return detected
		}
		outcome = survived
	}
	return outcome
}
