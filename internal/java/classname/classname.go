// Package classname resolves the short names of Java's classes in settings.
package classname

import "strings"

// Full returns the first of the classes whose name without its package is name, and otherwise name. It ignores white space around the name.
func Full(name string, classes ...string) string {
	name = strings.TrimSpace(name)
	for _, class := range classes {
		if name == class[strings.LastIndexByte(class, '.')+1:] && name != strings.ToLower(name) { // the end of a number or a host is no class
			return class
		}
	}
	return name
}
