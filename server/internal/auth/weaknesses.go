package auth

import "github.com/millrace-io/millrace/config"

// Weaknesses describes the settings of a node that let clients act without an ACL.
func Weaknesses(static map[string]string) (all []string) {
	s, on, _ := ParseSettings(func(key string) string { return static[key] }) // checked at the start
	if !on {
		return []string{"authorizer.class.name is not set, so every client may do everything"}
	}
	if s.open {
		all = append(all, openToAll+" is true")
	}
	if config.IsTrue(static[LearningKey]) {
		all = append(all, LearningKey+" is true")
	}
	if s.Super("User:ANONYMOUS") {
		all = append(all, superUsers+" includes User:ANONYMOUS")
	}
	return all
}
