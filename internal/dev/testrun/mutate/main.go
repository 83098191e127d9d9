// Mutate measures whether a package's tests notice a disabled condition.
//
//	go run ./internal/dev/testrun/mutate [-sample N] [-seed N] [-match REGEXP] PACKAGE_DIRECTORY…
//
// A mutant is one if statement whose condition is always false. It is detected if a test of its own package fails or hangs.
//
// General mutation tools compile and link the tests again for each mutant. This one compiles all mutants of a package into one
// binary, in which an environment variable selects one, and runs only the tests that reach its branch. It changes no source file.
package main

import (
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
)

func main() {
	log.SetFlags(0)
	sample := flag.Int("sample", 200, "how many conditions to draw from all packages together")
	seed := flag.Uint64("seed", 1, "the seed of the sample")
	match := regexp.MustCompile("")
	flag.TextVar(match, "match", match, "draw only conditions whose FILE:LINE matches this `regexp`")
	flag.Parse()
	if flag.NArg() == 0 || *sample < 1 {
		log.Fatal("name the directory of at least one package, and a sample of at least 1")
	}
	if err := run(flag.Args(), *sample, *seed, match); err != nil {
		log.Fatal(err)
	}
}

func run(dirs []string, sample int, seed uint64, match *regexp.Regexp) error {
	var conditions []condition
	for _, dir := range dirs {
		found, err := conditionsOf(dir)
		if err != nil {
			return err
		}
		conditions = append(conditions, found...)
	}
	conditions = slices.DeleteFunc(conditions, func(c condition) bool { return !match.MatchString(c.position.String()) })
	drawn := rand.New(rand.NewPCG(seed, 0)).Perm(len(conditions))[:min(sample, len(conditions))]
	slices.Sort(drawn)
	byDir := map[string][]condition{}
	for _, i := range drawn {
		byDir[conditions[i].dir] = append(byDir[conditions[i].dir], conditions[i])
	}
	total := 0
	for _, dir := range dirs {
		n, err := countDetected(byDir[dir])
		if err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
		fmt.Printf("%s: %d of %d detected\n", dir, n, len(byDir[dir]))
		total += n
	}
	fmt.Printf("total: %d of %d detected, drawn from %d conditions\n", total, len(drawn), len(conditions))
	return nil
}

// countDetected tries the mutants of one package, and prints those that no test detects.
func countDetected(mutants []condition) (int, error) {
	if len(mutants) == 0 {
		return 0, nil
	}
	scratch, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(scratch)
	s, err := newSuite(scratch, mutants)
	if err != nil {
		return 0, err
	}
	count := 0
	for id, mutant := range mutants {
		if result := s.try(id); result == detected {
			count++
		} else {
			fmt.Printf("%s: %s: if %s\n", mutant.position, result, mutant.text)
		}
	}
	return count, nil
}
