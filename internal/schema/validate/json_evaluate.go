package validate

import (
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// jsonEvaluator applies the parts of a JSON Schema to the tokens of a document. Its methods report whether a value is valid, and if it is
// not, leave the reason in failure. Once the account has run out or tooDeep is set, their results mean nothing, and they return quickly.
type jsonEvaluator struct {
	document
	matcher
	account *work.Account
	depth   int
	tooDeep bool
	failure failure
}

// failure is a violation before its field is named, which would be wasted on a branch that is only tried.
type failure struct {
	at      int32
	reason  string
	missing string // the name of the member that the object lacks
	// shown says that the token is a name which the producer may be told.
	shown bool
	// progress tells how far a branch has come. The one that came farthest is probably the one that the producer meant.
	progress int32
}

// evaluated says, for each child of a value, whether a keyword has applied to it. It is nil unless unevaluatedProperties or
// unevaluatedItems needs it.
type evaluated []bool

func (e evaluated) mark(child int) {
	if e != nil {
		e[child] = true
	}
}

const (
	// maxPartDepth ends a reference that leads to itself. It allows a few parts for each level of the deepest document.
	maxPartDepth = 5 * format.MaxDepth
	// levelBytes is the stack that one part takes.
	levelBytes = 1 << 10

	reasonNotAllowed = "the schema does not allow it"
	reasonTooDeep    = "the schema refers to itself without end"
	regexFormat      = "regex"
)

// validate returns nil if any schema accepts the text, and otherwise the violation of the first.
func (e *jsonEvaluator) validate(account *work.Account, text []byte, schemas ...*Schema) *Violation {
	defer e.release()
	e.account = account
	if problem := e.parse(text, account); problem != "" {
		return &Violation{Reason: problem}
	}
	var first failure
	for i, s := range schemas {
		e.tooDeep = false
		valid := account.Err() == nil && e.valid(s.json, 0, nil)
		switch {
		case account.Err() != nil, valid && !e.tooDeep:
			return nil
		case i > 0:
		case e.tooDeep:
			first = failure{reason: reasonTooDeep}
		default:
			first = e.failure
		}
	}
	var p path
	if first.reason == reasonRequired {
		p.inField(first.missing)
	}
	found := append(p, e.pathTo(first.at)...).violation(first.reason)
	if first.shown && !e.tokens[first.at].declared {
		found.Undeclared = shortened(string(e.content(first.at)))
	}
	return found
}

func (e *jsonEvaluator) fail(at int32, reason string) bool {
	e.failure = failure{at: at, reason: reason, progress: 2*at + 1}
	return false
}

// valid applies a part to a value. If the value is valid, it adds to outer the children that the part has evaluated.
func (e *jsonEvaluator) valid(p *jsonPart, at int32, outer evaluated) bool {
	if !e.account.Step(stepsPerValue) || e.tooDeep {
		return false
	}
	if p.never {
		return e.fail(at, reasonNotAllowed)
	}
	if p.types != 0 && !e.hasType(p.types, at) {
		e.failure = failure{at: at, reason: p.typeReason, progress: 2 * at}
		return false
	}
	for _, c := range p.choices {
		if !e.isAmong(c, at) {
			return e.fail(at, c.reason)
		}
	}
	switch kind := e.tokens[at].kind; {
	case kind == format.String && p.text != nil && !e.validString(p.text, at),
		kind == format.Number && p.number != nil && !e.validNumber(p.number, at):
		return false
	case p.logic == nil && kind != format.Object && kind != format.Array:
		return true
	}
	if e.depth == maxPartDepth || !e.account.Take(levelBytes) {
		e.tooDeep = true
		return false
	}
	e.depth++
	ok := e.validNested(p, at, outer)
	e.depth--
	e.account.Give(levelBytes)
	return ok
}

// validNested applies the keywords that have subschemas.
func (e *jsonEvaluator) validNested(p *jsonPart, at int32, outer evaluated) bool {
	t := &e.tokens[at]
	isObject, isArray := t.kind == format.Object && p.object != nil, t.kind == format.Array && p.array != nil
	var own evaluated
	if outer != nil || isObject && p.object.unevaluated != nil || isArray && p.array.unevaluated != nil {
		if !e.account.Take(int(t.size)) || !e.account.Step(stepsPerValue+int(t.size)/4) {
			return false
		}
		defer e.account.Give(int(t.size))
		own = make(evaluated, t.size)
	}
	switch {
	case isObject && !e.validObject(p.object, at, own),
		isArray && !e.validArray(p.array, at, own),
		p.logic != nil && !e.validLogic(p.logic, at, own),
		isObject && p.object.unevaluated != nil && !e.validOtherMembers(p.object.unevaluated, at, own),
		isArray && p.array.unevaluated != nil && !e.validOtherItems(p.array.unevaluated, at, own):
		return false
	}
	for child := range outer {
		outer[child] = outer[child] || own[child]
	}
	return true
}

func (e *jsonEvaluator) hasType(types jsonTypes, at int32) bool {
	switch e.tokens[at].kind {
	case format.String:
		return types&typeString != 0
	case format.Number:
		return types&typeNumber != 0 || types&(typeInteger|typeDigits) != 0 && e.isInteger(e.content(at), types&typeDigits != 0)
	case format.Object:
		return types&typeObject != 0
	case format.Array:
		return types&typeArray != 0
	case format.Bool:
		return types&typeBoolean != 0
	}
	return types&typeNull != 0
}

func (e *jsonEvaluator) validSize(r *sizeRange, at int32, size int) bool {
	if size < r.min {
		return e.fail(at, r.tooFew)
	}
	return size <= r.max || e.fail(at, r.tooMany)
}

func (e *jsonEvaluator) validString(r *stringRules, at int32) bool {
	text := e.content(at)
	if !e.account.Step(len(text)/2) || !r.size.unbounded() && !e.validSize(&r.size, at, utf8.RuneCount(text)) {
		return false
	}
	if r.pattern != nil && !e.matches(r.pattern, text, e.account) {
		return e.fail(at, r.pattern.reason)
	}
	return r.format == nil || e.hasFormat(r, text) || e.fail(at, r.formatReason)
}

func (e *jsonEvaluator) hasFormat(r *stringRules, text []byte) bool {
	const copies = 20 // some formats split the text at each separator
	if !e.account.Step(16*stepsPerValue+4*len(text)) || !e.account.Take(copies*len(text)) {
		return false
	}
	defer e.account.Give(copies * len(text))
	if r.format.Name == regexFormat {
		return isRegexp(text, e.account)
	}
	return r.format.Validate(string(text)) == nil
}

func (e *jsonEvaluator) validObject(r *objectRules, at int32, seen evaluated) bool {
	if !e.validSize(&r.size, at, int(e.tokens[at].size)) || !e.account.Step(e.span(at)) {
		return false
	}
	required := 0
	for i, name := range e.names(at) {
		text := e.content(name)
		if !e.account.Step(stepsPerValue + len(text)/8) {
			return false
		}
		declared, found := r.properties[string(text)]
		if found {
			e.tokens[name].declared = true
		}
		if declared.required {
			required++
		}
		applied := declared.part != nil
		if applied && !e.valid(declared.part, name+1, nil) || r.names != nil && !e.valid(r.names, name, nil) {
			return false
		}
		for _, p := range r.patterns {
			if e.matches(p.pattern, text, e.account) {
				if applied = true; !e.valid(p.part, name+1, nil) {
					return false
				}
			}
		}
		if !applied && r.additional != nil && !e.validUndeclared(r.additional, name, r.patterns == nil) {
			return false
		}
		if applied || r.additional != nil {
			seen.mark(i)
		}
	}
	if required < len(r.required) && !e.hasMembers(at, r.required) {
		return false
	}
	for _, d := range r.dependents {
		if e.member(&e.document, at, d.name) >= 0 && (!e.hasMembers(at, d.required) || d.part != nil && !e.valid(d.part, at, seen)) {
			return false
		}
	}
	return true
}

// validUndeclared applies a part to a member that no other keyword has evaluated. isField says that the names of its object are not data.
func (e *jsonEvaluator) validUndeclared(p *jsonPart, name int32, isField bool) bool {
	if !p.never {
		return e.valid(p, name+1, nil)
	}
	e.fail(name, reasonNotAllowed)
	e.failure.shown = isField
	return false
}

func (e *jsonEvaluator) hasMembers(object int32, names []string) bool {
	for _, name := range names {
		if e.member(&e.document, object, name) < 0 {
			e.failure = failure{at: object, reason: reasonRequired, missing: name, progress: 2 * e.tokens[object].next}
			return false
		}
	}
	return true
}

// member returns the token of the value that an object has for a name, or -1.
func (e *jsonEvaluator) member(d *document, object int32, name string) int32 {
	if e.account.Step(d.span(object) * (1 + len(name)/64)) {
		for _, candidate := range d.names(object) {
			if string(d.content(candidate)) == name {
				return candidate + 1
			}
		}
	}
	return -1
}

func (e *jsonEvaluator) validOtherMembers(p *jsonPart, object int32, seen evaluated) bool {
	for i, name := range e.names(object) {
		if !seen[i] && !e.validUndeclared(p, name, true) {
			return false
		}
		seen[i] = true
	}
	return true
}

func (e *jsonEvaluator) validArray(r *arrayRules, at int32, seen evaluated) bool {
	size := int(e.tokens[at].size)
	if !e.validSize(&r.size, at, size) || !e.account.Step(size) {
		return false
	}
	contained := 0
	for i, item := range e.items(at) {
		p := r.rest
		if i < len(r.prefix) {
			p = r.prefix[i]
		}
		if p != nil && !e.valid(p, item, nil) {
			return false
		}
		matches := r.contains != nil && e.valid(r.contains, item, nil)
		if matches {
			contained++
		}
		if p != nil || matches && r.containsEvaluates {
			seen.mark(i)
		}
	}
	if r.contains != nil && !e.validSize(&r.contained, at, contained) {
		return false
	}
	return !r.unique || e.allDiffer(at) || e.fail(at, "its items are not unique")
}

func (e *jsonEvaluator) validOtherItems(p *jsonPart, array int32, seen evaluated) bool {
	for i, item := range e.items(array) {
		if !seen[i] && !e.valid(p, item, nil) {
			return false
		}
		seen[i] = true
	}
	return true
}

func (e *jsonEvaluator) validLogic(r *logicRules, at int32, seen evaluated) bool {
	for _, p := range r.all {
		if !e.valid(p, at, seen) {
			return false
		}
	}
	enough := 1
	if seen != nil { // each branch that matches evaluates children
		enough = len(r.any)
	}
	if r.any != nil && e.countMatches(r.any, at, seen, enough) == 0 {
		return false
	}
	if r.one != nil {
		if matches := e.countMatches(r.one, at, seen, 2); matches != 1 {
			return matches > 1 && e.fail(at, "it matches several branches of a oneOf")
		}
	}
	if r.not != nil && e.valid(r.not, at, nil) {
		return e.fail(at, `it matches the schema of a "not"`)
	}
	if r.when == nil {
		return true
	}
	branch := r.otherwise
	if e.valid(r.when, at, seen) {
		branch = r.then
	}
	return branch == nil || e.valid(branch, at, seen)
}

// countMatches counts the branches that accept a value, up to a limit. If there is none, the failure is that of the most likely branch.
func (e *jsonEvaluator) countMatches(branches []*jsonPart, at int32, seen evaluated, limit int) (matches int) {
	likely := failure{at: at, reason: "it has the type of no branch of an anyOf or oneOf", progress: 2 * at}
	for _, p := range branches {
		if e.valid(p, at, seen) {
			if matches++; matches == limit {
				break
			}
		} else if e.account.Err() != nil || e.tooDeep {
			break
		} else if e.failure.progress > likely.progress {
			likely = e.failure
		}
	}
	e.failure = likely
	return matches
}
