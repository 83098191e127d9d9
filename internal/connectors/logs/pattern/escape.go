package pattern

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// escape reads what follows a backslash outside brackets.
func (p *parser) escape() *node {
	if c, ok := p.escapedClass(); ok {
		return &node{kind: kindClass, class: c}
	}
	rest := p.expr[p.pos:] + "  "
	switch letter := rest[0]; {
	case strings.IndexByte("AzZbBG", letter) >= 0:
		p.pos++
		return &node{kind: kindAnchor, anchor: letter}
	case p.take("R"):
		one := &node{kind: kindClass, class: classOf("\n\r\u0085\u0085\u2028\u2029")}
		return wrap(kindAtomic, wrap(kindChoice, &node{kind: kindText, text: "\r\n"}, one))
	case letter-'1' < 9 && rest[1]-'0' > 9, p.at("k<"), p.at("k'"):
		p.pos++
		p.fail("back references are not supported, since they can take exponential time; capture both parts and compare them in a condition")
	case p.at("g<"), p.at("g'"), letter == 'K', letter == 'X':
		p.pos++
		p.fail(`\%c is not supported`, letter)
	}
	return p.literal(p.escapedChar())
}

// escapedClass reads the d of \d and its siblings, or the p{Name} of a property.
func (p *parser) escapedClass() (class, bool) {
	if p.at("p{") || p.at("P{") {
		negated := p.char() == 'P'
		p.pos++
		negated = negated != p.take("^")
		name := p.until("}")
		c, ok := propertyClass(name)
		if !ok {
			p.fail("%q is not a property of characters", name)
		}
		if negated {
			c = c.negated()
		}
		return c, true
	}
	if !p.more() {
		return nil, false
	}
	c, ok := shorthand(p.expr[p.pos])
	if ok {
		p.pos++
	}
	return c, ok
}

// escapedChar reads what follows a backslash and stands for one character.
func (p *parser) escapedChar() rune {
	if !p.more() {
		p.fail("it ends with a backslash")
		return 0
	}
	if i := strings.IndexByte("tnrfvaeb", p.expr[p.pos]); i >= 0 {
		p.pos++
		return rune("\t\n\r\f\v\a\x1b\b"[i])
	}
	switch {
	case p.take("u{"):
		r := p.number(16, 1, 6)
		if !p.take("}") {
			p.fail(`"}" is missing`)
		}
		return r
	case p.take("u"):
		return p.number(16, 4, 4)
	case p.take("c"), p.take("C-"):
		return p.char() & 0x1f
	case p.at("x"), p.expr[p.pos]-'0' < 8:
		return p.escapedBytes()
	}
	return p.char()
}

// escapedBytes reads a character whose bytes are written as \xHH or in octal.
func (p *parser) escapedBytes() rune {
	var bytes []byte
	for {
		if p.take("x") {
			bytes = append(bytes, byte(p.number(16, 1, 2)))
		} else {
			bytes = append(bytes, byte(p.number(8, 1, 3)))
		}
		if utf8.FullRune(bytes) || !p.take(`\`) {
			break
		}
	}
	if !utf8.Valid(bytes) {
		p.fail(`these bytes are not UTF-8; write a character as \uHHHH`)
	}
	r, _ := utf8.DecodeRune(bytes)
	return r
}

// number reads the number of a character, with minDigits to greatest digits.
func (p *parser) number(base, minDigits, greatest int) rune {
	for digits := min(greatest, len(p.expr)-p.pos); digits >= minDigits; digits-- {
		if n, err := strconv.ParseUint(p.expr[p.pos:p.pos+digits], base, 31); err == nil && utf8.ValidRune(rune(n)) {
			p.pos += digits
			return rune(n)
		}
	}
	p.fail("the number of a character is invalid")
	return 0
}

// brackets reads what follows "[".
func (p *parser) brackets() class {
	defer func(depth int) { p.depth = depth }(p.depth)
	p.enter()
	negated := p.take("^")
	var c class
	if p.at("]") && strings.Contains(p.expr[p.pos+1:], "]") {
		p.pos++
		c = classOf("]]")
	} else if p.at("]") {
		p.fail("the brackets are empty")
	}
	c = c.union(p.members())
	for p.take("&&") {
		c = c.intersection(p.members())
	}
	if !p.take("]") {
		p.fail(`"]" is missing; write \[ for the character`)
	}
	if negated {
		return c.negated()
	}
	return c
}

// members reads characters, ranges and classes up to "]" or "&&".
func (p *parser) members() class {
	var chars, classes class
	for p.more() && !p.at("]") && !p.at("&&") {
		low, inner, isClass := p.member()
		if isClass {
			classes = classes.union(inner)
			continue
		}
		high := low
		if !p.at("-]") && !p.at("-&&") && !p.at("-[") && p.take("-") {
			if high, _, isClass = p.member(); isClass || high < low {
				p.fail(`the range is empty; write \- for the character`)
			}
		}
		chars = append(chars, charRange{low, high})
	}
	if p.fold {
		chars = chars.folded()
	}
	return chars.union(classes)
}

func (p *parser) member() (r rune, c class, isClass bool) {
	if p.at("[:") {
		name, _, closed := strings.Cut(p.expr[p.pos+2:], ":]")
		if c, ok := posixClass(strings.TrimPrefix(name, "^")); ok && closed {
			p.pos += len(name) + 4
			if p.fold {
				c = c.folded()
			}
			if name[0] == '^' {
				c = c.negated()
			}
			return 0, c, true
		}
	}
	switch {
	case p.take("["):
		return 0, p.brackets(), true
	case !p.take(`\`):
		return p.char(), nil, false
	}
	if c, ok := p.escapedClass(); ok {
		return 0, c, true
	}
	return p.escapedChar(), nil, false
}
