package command

import (
	"regexp"

	"github.com/millrace-io/millrace/internal/java/javaregex"
)

// NameFilter reads the optional pattern of a list command, and returns a function that looks for it in a name. A pattern that Go's
// syntax does not cover, such as a look-ahead, is read as Java's.
func NameFilter(args []string) (func(name string) (bool, error), error) {
	pattern := ""
	if len(args) > 0 {
		pattern = args[0]
	}
	plain, err := regexp.Compile(pattern)
	if err == nil {
		return func(name string) (bool, error) { return plain.MatchString(name), nil }, nil
	}
	java, javaErr := javaregex.Parse(pattern)
	if javaErr != nil {
		return nil, Usagef("%q is not a regular expression: %v", pattern, err)
	}
	return java.Find, nil
}
