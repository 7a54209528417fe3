package policy

import (
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// pattern is a compiled string with wildcards and policy variables.
type pattern []piece

type piece struct {
	kind pieceKind
	text string // the literal text, or the variable's name
	// defaultValue, if not nil, replaces a variable that has no value.
	defaultValue *string
}

type pieceKind uint8

const (
	literal  pieceKind = iota
	anyText            // *
	anyChar            // ?
	variable           // ${name} or ${name, 'default'}
)

// parsePattern compiles s. If wild is set, * and ? are wildcards. If variables is set, ${...} is a
// policy variable.
func parsePattern(s string, wild, variables bool) (pattern, error) {
	var p pattern
	text := func(s string) {
		if n := len(p); n > 0 && p[n-1].kind == literal {
			p[n-1].text += s
		} else if s != "" {
			p = append(p, piece{kind: literal, text: s})
		}
	}
	for i := 0; i < len(s); {
		switch {
		case wild && s[i] == '*':
			if n := len(p); n == 0 || p[n-1].kind != anyText {
				p = append(p, piece{kind: anyText})
			}
			i++
		case wild && s[i] == '?':
			p = append(p, piece{kind: anyChar})
			i++
		case variables && strings.HasPrefix(s[i:], "${"):
			end := strings.IndexByte(s[i:], '}')
			if end < 0 {
				return nil, malformed("Policy has an invalid variable: %s", s[i:])
			}
			inside := s[i+2 : i+end]
			i += end + 1
			if inside == "*" || inside == "?" || inside == "$" {
				text(inside)
				continue
			}
			v := piece{kind: variable}
			name, otherwise, given := strings.Cut(inside, ",")
			if given {
				otherwise = strings.TrimSpace(otherwise)
				if len(otherwise) < 2 || otherwise[0] != '\'' || otherwise[len(otherwise)-1] != '\'' {
					return nil, malformed("Policy has an invalid variable: ${%s}", inside)
				}
				otherwise = otherwise[1 : len(otherwise)-1]
				v.defaultValue = &otherwise
			}
			if v.text = KeyName(strings.TrimSpace(name)); !KnownKey(v.text) {
				return nil, malformed("Policy has an invalid variable: ${%s}", inside)
			}
			p = append(p, v)
		default:
			n := 1
			for i+n < len(s) && !strings.ContainsRune("*?$", rune(s[i+n])) {
				n++
			}
			text(s[i : i+n])
			i += n
		}
	}
	return slices.Clone(p), nil // drops spare capacity, since many patterns stay cached
}

// variables appends the names of the pattern's variables.
func (p pattern) variables(to []string) []string {
	for i := range p {
		if p[i].kind == variable {
			to = append(to, p[i].text)
		}
	}
	return to
}

// expand returns the pattern with its variables replaced by the request's values. The values are
// literal text, even if they contain * or ?. It returns false if a variable has no single value and
// no default.
func (p pattern) expand(r *Request) (pattern, bool) {
	for i := range p {
		if p[i].kind == variable {
			return p.substitute(r)
		}
	}
	return p, true
}

func (p pattern) substitute(r *Request) (pattern, bool) {
	full := make(pattern, len(p))
	for i, x := range p {
		if x.kind == variable {
			switch have := r.values(x.text); {
			case isSentinel(have, AnyValue):
				return nil, false
			case len(have) == 1 && !isAnonymousUserID(x.text, have):
				x = piece{kind: literal, text: have[0]}
			case x.defaultValue != nil:
				x = piece{kind: literal, text: *x.defaultValue}
			default:
				if r.Missing != nil {
					r.Missing(x.text)
				}
				return nil, false
			}
		}
		full[i] = x
	}
	return full, true
}

// stepsMax limits the pattern matching steps of one policy evaluation. Ordinary policies take a few
// hundred steps, but without a limit a crafted pattern could take a second on a long key.
const stepsMax = 1 << 16

// match reports whether the pattern, which must have no variables, matches all of s. It decrements
// *steps as it works, and fails once *steps is negative.
func (p pattern) match(s string, steps *int) bool {
	first := p.nextStar(0)
	n, ok := p[:first].matchPrefix(s, steps)
	if !ok || first == len(p) {
		return ok && n == len(s)
	}
	s = s[n:]
	last := len(p)
	for p[last-1].kind != anyText {
		last--
	}
	if n, ok = p[last:].matchSuffix(s, steps); !ok {
		return false
	}
	s = s[:len(s)-n]
	for i := first + 1; i < last; { // take the leftmost match of each section between two stars
		end := p.nextStar(i)
		if n, ok = p[i:end].find(s, steps); !ok {
			return false
		}
		s, i = s[n:], end+1
	}
	return true
}

// nextStar returns the index of the first * at or after piece i, or len(p) if there is none.
func (p pattern) nextStar(i int) int {
	for i < len(p) && p[i].kind != anyText {
		i++
	}
	return i
}

// matchPrefix matches a pattern without * against the start of s, and returns the length of the
// match in bytes.
func (p pattern) matchPrefix(s string, steps *int) (n int, ok bool) {
	for i := range p {
		if *steps--; *steps < 0 {
			return 0, false
		}
		switch {
		case p[i].kind == literal && strings.HasPrefix(s[n:], p[i].text):
			n += len(p[i].text)
		case p[i].kind == anyChar && n < len(s):
			_, size := utf8.DecodeRuneInString(s[n:])
			n += size
		default:
			return 0, false
		}
	}
	return n, true
}

// matchSuffix matches a pattern without * against the end of s, and returns the length of the match
// in bytes.
func (p pattern) matchSuffix(s string, steps *int) (n int, ok bool) {
	for i := len(p) - 1; i >= 0; i-- {
		if *steps--; *steps < 0 {
			return 0, false
		}
		rest := s[:len(s)-n]
		switch {
		case p[i].kind == literal && strings.HasSuffix(rest, p[i].text):
			n += len(p[i].text)
		case p[i].kind == anyChar && rest != "":
			_, size := utf8.DecodeLastRuneInString(rest)
			n += size
		default:
			return 0, false
		}
	}
	return n, true
}

// find returns the end offset of the first match in s of a pattern without *.
func (p pattern) find(s string, steps *int) (end int, ok bool) {
	for at := 0; *steps >= 0; {
		if len(p) > 0 && p[0].kind == literal {
			i := strings.Index(s[at:], p[0].text)
			if i < 0 {
				return 0, false
			}
			at += i
		}
		if n, ok := p.matchPrefix(s[at:], steps); ok {
			return at + n, true
		}
		if at == len(s) {
			return 0, false
		}
		_, size := utf8.DecodeRuneInString(s[at:])
		at += size
	}
	return 0, false
}

// canStartWith reports whether the pattern matches some string that begins with s. Variables match
// any text.
func (p pattern) canStartWith(s string) bool {
	steps := math.MaxInt
	return p.canStartWithLimited(s, &steps)
}

// canStartWithLimited is canStartWith with a step budget. It decrements *steps as it works, and
// fails once *steps is negative.
func (p pattern) canStartWithLimited(s string, steps *int) bool {
	type state struct{ piece, at int } // at counts the matched bytes of a literal piece
	now := map[state]bool{}
	var add func(state)
	add = func(x state) {
		for x.piece < len(p) && p[x.piece].kind == literal && x.at == len(p[x.piece].text) {
			x = state{x.piece + 1, 0}
		}
		if now[x] {
			return
		}
		now[x] = true
		if x.piece < len(p) && (p[x.piece].kind == anyText || p[x.piece].kind == variable) {
			add(state{x.piece + 1, 0})
		}
	}
	add(state{})
	for i := 0; i < len(s) && len(now) > 0; i++ {
		if *steps -= len(now); *steps < 0 {
			return false
		}
		last := now
		now = map[state]bool{}
		for x := range last {
			if x.piece == len(p) {
				continue
			}
			switch y := p[x.piece]; {
			case y.kind == anyText || y.kind == variable, y.kind == anyChar && i+1 < len(s) && !utf8.RuneStart(s[i+1]):
				add(x)
			case y.kind == anyChar:
				add(state{x.piece + 1, 0})
			case y.text[x.at] == s[i]:
				add(state{x.piece, x.at + 1})
			}
		}
	}
	return len(now) > 0
}
