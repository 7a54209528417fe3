package config

import (
	"errors"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"minikv/internal/units"
)

// errValue is returned by a parser that refuses a value without a specific reason. The setting's
// description of its allowed values completes the message.
var errValue = errors.New("not allowed")

// reason is a parser's error that explains what is wrong with a value, without showing the value.
type reason string

func (r reason) Error() string { return string(r) }

// reasonOf returns the reason in a parser's error, or "" if it has none.
func reasonOf(err error) reason {
	if u, ok := errors.AsType[*units.Error](err); ok {
		return reason(u.Reason)
	}
	r, _ := errors.AsType[reason](err)
	return r
}

// reasonSuffix returns the reason in a parser's error in parentheses, to follow "is not allowed".
// It returns "" if the error has no reason.
func reasonSuffix(err error) string {
	if r := reasonOf(err); r != "" {
		return " (" + string(r) + ")"
	}
	return ""
}

func checkRange[T ~int64](n, lo, hi T) error {
	switch {
	case n < lo:
		return reason("it is below the minimum")
	case n > hi:
		return reason("it is above the maximum")
	}
	return nil
}

func parseAddr(s string) (string, error) {
	host, port, err := net.SplitHostPort(s)
	if err != nil || strings.ContainsAny(host, " /") {
		return "", errValue
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n > 65535 {
		return "", errValue
	}
	return s, nil
}

func parseBool(s string) (bool, error) {
	on, err := units.ParseSwitch(s)
	if err != nil {
		return false, errValue // the message of the setting already lists the allowed values
	}
	return on, nil
}

func parseLogLevel(s string) (string, error) {
	return oneOf("debug", "info", "warn", "error")(units.LogLevel(s))
}

// oneOf accepts the allowed words in any letter case, and every spelling of on and off.
func oneOf(allowed ...string) func(string) (string, error) {
	return func(s string) (string, error) {
		for _, a := range allowed {
			if strings.EqualFold(s, a) || units.Choice(s) == a {
				return a, nil
			}
		}
		return "", errValue
	}
}

func durationIn(lo, hi time.Duration) func(string) (time.Duration, error) {
	return func(s string) (time.Duration, error) {
		d, err := units.ParseDuration(s)
		if err != nil {
			return 0, err
		}
		return d, checkRange(d, lo, hi)
	}
}

func intIn(lo, hi int) func(string) (int, error) {
	return func(s string) (int, error) {
		n, err := strconv.Atoi(s)
		if err != nil || n < lo || n > hi {
			return 0, errValue
		}
		return n, nil
	}
}

// sizeIn returns a parser for a size from lo to hi bytes. If auto is true, it parses "auto" as 0.
func sizeIn(lo, hi int64, auto bool) func(string) (int64, error) {
	return func(s string) (int64, error) {
		if auto && strings.EqualFold(s, "auto") {
			return 0, nil
		}
		n, err := units.ParseSize(s)
		if err != nil {
			return 0, err
		}
		return n, checkRange(n, lo, hi)
	}
}

// sizeAutoOrOff returns a parser for a size of up to hi bytes. It parses "auto" as 0, and 0 as -1.
func sizeAutoOrOff(hi int64) func(string) (int64, error) {
	return func(s string) (int64, error) {
		n, err := sizeIn(0, hi, true)(s)
		if n == 0 && !strings.EqualFold(s, "auto") {
			return -1, err
		}
		return n, err
	}
}

// smallSizeIn is like sizeIn for a setting of type int.
func smallSizeIn(lo, hi int64) func(string) (int, error) {
	parse := sizeIn(lo, hi, false)
	return func(s string) (int, error) {
		n, err := parse(s)
		return int(n), err
	}
}

func parsePrefixes(s string) ([]netip.Prefix, error) {
	var all []netip.Prefix
	for _, entry := range parseList(s) {
		if a, err := netip.ParseAddr(entry); err == nil && a.Zone() == "" {
			all = append(all, netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen()))
			continue
		}
		p, err := netip.ParsePrefix(entry)
		if err != nil || p.Addr().Is4In6() {
			return nil, errValue
		}
		all = append(all, p.Masked())
	}
	return all, nil
}

// ParseSize calls units.ParseSize.
func ParseSize(s string) (int64, error) { return units.ParseSize(s) }

// parseList splits s at commas, trims spaces and drops empty elements.
func parseList(s string) []string {
	var out []string
	for p := range strings.SplitSeq(s, ",") {
		if p = strings.TrimSpace(p); p != "" {
			out = append(out, p)
		}
	}
	return out
}

// valueText converts a value from the file to the text that a flag would have, joining lists with
// commas. It reports false for a value that has no such form, such as a mapping.
func valueText(v any) (string, bool) {
	switch v := v.(type) {
	case nil:
		return "", true
	case string:
		return v, true
	case bool:
		return strconv.FormatBool(v), true
	case int:
		return strconv.Itoa(v), true
	case int64:
		return strconv.FormatInt(v, 10), true
	case uint64:
		return strconv.FormatUint(v, 10), true
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64), true
	case []any:
		parts := make([]string, 0, len(v))
		for _, e := range v {
			s, ok := valueText(e)
			if !ok || strings.Contains(s, ",") {
				return "", false
			}
			parts = append(parts, s)
		}
		return strings.Join(parts, ","), true
	}
	return "", false
}

// parseFormatRaise returns 0 for manual.
func parseFormatRaise(text string) (time.Duration, error) {
	if strings.EqualFold(text, "manual") {
		return 0, nil
	}
	return durationIn(time.Second, 365*24*time.Hour)(text)
}
