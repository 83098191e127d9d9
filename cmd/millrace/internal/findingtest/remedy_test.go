package findingtest_test

import (
	"regexp"
	"slices"
	"strings"
)

var (
	printedCommand = regexp.MustCompile("`millrace ([^`]+)`")
	shellWord      = regexp.MustCompile(`(?:'[^']*'|[^\s'])+`)
)

// commandsIn returns the command lines of a remedy, without the program's name.
func commandsIn(remedy string) (commands []string) {
	for _, match := range printedCommand.FindAllStringSubmatch(remedy, -1) {
		commands = append(commands, match[1])
	}
	return commands
}

// wordsOf splits a command line as a shell does.
func wordsOf(line string) []string {
	words := shellWord.FindAllString(line, -1)
	for i := range words {
		words[i] = strings.ReplaceAll(words[i], "'", "")
	}
	return words
}

// follow runs the command of the printed remedy that begins with some words, and returns its output. The pairs are placeholders and
// their values. ADDRESS is the cluster's.
func (s *scene) follow(beginning string, pairs ...string) string {
	s.Helper()
	return s.millrace(s.printed(beginning, pairs...)...)
}

// printed is follow for a command that the row runs itself, as one that exits with 1 or does not end.
func (s *scene) printed(beginning string, pairs ...string) (args []string) {
	s.Helper()
	commands := commandsIn(s.seen.Remedy)
	i := slices.IndexFunc(commands, func(line string) bool { return strings.HasPrefix(line, beginning) })
	if i < 0 {
		s.Fatalf("the remedy has no command `millrace %s`: %s", beginning, s.seen.Remedy)
	}
	s.followed = append(s.followed, commands[i])
	filled := strings.NewReplacer(append(slices.Clip(pairs), "ADDRESS", s.bootstrap())...)
	for _, word := range wordsOf(commands[i]) {
		args = append(args, filled.Replace(word))
	}
	return args
}

// byHand carries out a part of the printed remedy that is no command. The remedy must have the words.
func (s *scene) byHand(words string, do func()) {
	s.Helper()
	if !strings.Contains(strings.ToLower(s.seen.Remedy), strings.ToLower(words)) {
		s.Fatalf("the remedy does not say %q: %s", words, s.seen.Remedy)
	}
	s.byHands = true
	do()
}
