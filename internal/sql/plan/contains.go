package plan

import "github.com/millrace-io/millrace/internal/system/work"

// contains is @>: whether a JSON value has all members and elements of another.
func contains(account *work.Account, whole, part Value) (_ Value, err error) {
	for _, v := range [...]*Value{&whole, &part} {
		if v.untyped {
			if *v, err = castJSON(*v); err != nil {
				return Value{}, err
			}
		}
	}
	if part.Kind != JSON && whole.Kind == JSON { // only at the top does an array contain a bare element
		part = Value{Kind: JSON, s: view(append(part.appendElement([]byte{'['}), ']'))}
	}
	return boolean(hasAll(account, whole, part)), account.Err()
}

// hasAll compares each element of one array with each of the other, so it charges each visit.
func hasAll(account *work.Account, whole, part Value) bool {
	const visitSteps = 16
	switch {
	case !account.Step(visitSteps + len(whole.s) + len(part.s)):
		return false
	case whole.Kind.Numeric() && part.Kind.Numeric():
		return compareNumbers(whole, part) == 0
	case whole.Kind != JSON || part.Kind != JSON:
		return whole.Kind == part.Kind && whole.n == part.n && whole.s == part.s
	case whole.s[0] != part.s[0]:
		return false
	}
	all := true
	if part.s[0] == '{' {
		skipObject(part.s, 0, 0, func(member string, from, to int) {
			all = all && account.Step(len(whole.s))
			if all {
				found := whole.member(name{member, true})
				all = found != "" && hasAll(account, fromJSON(found), fromJSON(part.s[from:to]))
			}
		})
		return all
	}
	part.elements(func(_ int64, wanted string) {
		all = all && account.Step(len(whole.s))
		if all {
			found, v := false, fromJSON(wanted)
			whole.elements(func(_ int64, element string) { found = found || hasAll(account, fromJSON(element), v) })
			all = found
		}
	})
	return all
}
