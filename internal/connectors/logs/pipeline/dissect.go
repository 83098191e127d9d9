package pipeline

import (
	"slices"
	"strconv"
	"strings"
)

var dissectFilter = filter{"dissect", "Cuts a text at delimiters.", []option{
	{"mapping", aHash, "", "For each field a pattern of `%{name}`, `%{}` and `%{?name}` (skip), `%{+name}` and `%{+name/2}` (append), " +
		"`%{&name}` (named by another part), and `%{name->}` (the delimiter may repeat)."},
	{"convert_datatype", aHash, "", "Types of fields: int or float. It also applies after a failure, and tags a field that it cannot convert."},
	{"tag_on_failure", anArray, `["_dissectfailure"]`, "The tags for a text that does not match."},
}, newDissect}

// dissection is the pattern for one field.
type dissection struct {
	source *field
	parts  []dissectPart
	order  []int    // the parts that are stored: plain ones, then appended ones, then those named by another
	found  []string // for each part, in the running event
}

type dissectPart struct {
	before string // the delimiter that precedes the part
	padded bool   // the delimiter may repeat, as after %{name->}
	mode   byte   // 0 (plain), ? (skip), + (append) or & (named by another part)
	name   string
	field  *field
	rank   int
}

func newDissect(a *arguments) run {
	var dissections []*dissection
	for _, pair := range a.pairs("mapping") {
		if text := a.textOf(pair.Value); text != "" {
			dissections = append(dissections, newDissection(a, pair, text))
		}
	}
	var conversions []mutation
	for _, pair := range a.pairs("convert_datatype") {
		conversions = append(conversions, newDissectConversion(a, pair))
	}
	tags, common := a.recoverAsFailure(a.texts("tag_on_failure")), a.step.common
	return func(e *event) bool {
		for _, d := range dissections {
			switch v := e.get(d.source); {
			case v.kind == kindMissing, e.fault != nil:
			case !d.split(e.rubyText(v)):
				e.fail("did not match", tags)
			default:
				if d.store(e); common != nil {
					common.apply(e) // for each field that matches, and before the conversions
				}
			}
		}
		for _, convert := range conversions {
			convert(e)
		}
		return false
	}
}

func newDissection(a *arguments, pair Option, text string) *dissection {
	d, padded := &dissection{source: a.fieldAt(pair.Start, pair.Name)}, false
	for {
		before, rest, _ := strings.Cut(text, "%{")
		inner, rest, found := strings.Cut(rest, "}")
		if !found {
			break
		}
		part := dissectPart{before: before, padded: padded}
		if padded = part.read(inner); part.mode != '?' && part.mode != 0 && (part.name == "" || strings.ContainsAny(part.name[:1], "+&")) {
			a.reject(pair.Value.Start, "%%{%s} is invalid. A name follows + or &, and it cannot have both.", inner)
		}
		if part.mode != '?' {
			part.field, d.order = a.fieldAt(pair.Value.Start, part.name), append(d.order, len(d.parts))
		}
		d.parts, text = append(d.parts, part), rest
	}
	if d.parts == nil {
		a.reject(pair.Value.Start, "The pattern has no %%{name}.")
	}
	if end := text[strings.LastIndexByte(text, '}')+1:]; end != "" {
		d.parts = append(d.parts, dissectPart{before: end, padded: padded, mode: '?'})
	}
	slices.SortStableFunc(d.order, func(i, j int) int { return d.parts[i].rank - d.parts[j].rank })
	d.found = make([]string, len(d.parts))
	return d
}

// read takes the text between the braces, and reports whether the delimiter after it may repeat.
func (p *dissectPart) read(inner string) (padded bool) {
	if inner == "" {
		p.mode = '?'
	} else if strings.IndexByte("?+&", inner[0]) >= 0 {
		p.mode, inner = inner[0], inner[1:]
	}
	p.name, padded = strings.CutSuffix(inner, "->")
	index := 0
	if i := strings.LastIndexByte(p.name, '/'); i >= 0 && len(p.name)-i <= 3 {
		if n, err := strconv.ParseUint(p.name[i+1:], 10, 8); err == nil {
			p.name, index = p.name[:i], int(n)
		}
	}
	if !padded {
		p.name, padded = strings.CutSuffix(p.name, "->")
	}
	switch p.mode {
	case '+':
		p.rank = 1 + index
	case '&':
		p.rank = 1000
	}
	return padded
}

func (d *dissection) split(text string) (matched bool) {
	rest, matched := strings.CutPrefix(text, d.parts[0].before)
	if !matched || text == "" {
		return false
	}
	for i := 1; i < len(d.parts); i++ {
		next := &d.parts[i]
		end := strings.Index(rest, next.before)
		if end < 0 || next.before == "" {
			return false
		}
		if d.found[i-1] = rest[:end]; end > 0 || len(rest) < len(text) { // Logstash does not pass a delimiter that begins the text
			rest = rest[end+len(next.before):]
		}
		for again := next.padded; again; {
			rest, again = strings.CutPrefix(rest, next.before)
		}
	}
	d.found[len(d.parts)-1] = rest
	return true
}

func (d *dissection) store(e *event) {
	for _, i := range d.order {
		part, text := &d.parts[i], d.found[i]
		switch old := e.get(part.field); {
		case part.mode == '&':
			if name := d.nameFor(e, i, old); name != "" {
				f := e.field(name)
				e.set(&f, textValue(text))
			}
		case part.mode != '+' || old.kind == kindMissing:
			e.set(part.field, textValue(text))
		case old.kind == kindNull:
			e.raise("%s is null, so nothing can be appended", part.field)
		case part.before == "":
			e.set(part.field, textValue(e.concat(e.javaText(old), " ", text)))
		default:
			e.set(part.field, textValue(e.concat(e.javaText(old), part.before, text)))
		}
	}
}

// nameFor prefers a field of the event to another part of the same name.
func (d *dissection) nameFor(e *event, i int, existing value) string {
	if existing.kind != kindMissing {
		return e.javaText(existing)
	}
	for j := range d.parts {
		if j != i && d.parts[j].name == d.parts[i].name {
			return d.found[j]
		}
	}
	return ""
}

func newDissectConversion(a *arguments, pair Option) mutation {
	f, name := a.fieldAt(pair.Start, pair.Name), a.textOf(pair.Value)
	whole := strings.EqualFold(name, "int")
	if !whole && !strings.EqualFold(name, "float") {
		a.reject(pair.Value.Start, "convert_datatype takes int or float, not %s.", name)
	}
	a.dissected = append(a.dissected, f.String())
	suffix := "_" + pair.Name + "_" + name
	missing, unfit := []string{"_dataconversionnullvalue" + suffix}, []string{"_dataconversionuncoercible" + suffix}
	return func(e *event) {
		v := e.get(f)
		d, ok := readDecimal(e.javaText(v))
		var converted value
		if ok && whole {
			converted, ok = d.integer()
			converted = value{kind: kindBig, text: e.javaText(converted)}
		} else if ok {
			converted = value{kind: kindDecimal, text: d.javaText()}
		}
		switch {
		case ok || e.fault != nil:
			e.set(f, converted)
		case v.isNil():
			e.fail("found nothing to convert", missing)
		default:
			e.fail("found no number to convert", unfit)
		}
	}
}
