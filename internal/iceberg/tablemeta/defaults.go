package tablemeta

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-faster/jx"

	"minikv/internal/lazyregexp"
)

var (
	decimalPattern = lazyregexp.New(`^[+-]?(?:\d+\.?(\d*)|\.(\d+))(?:[eE]([+-]?\d{1,9}))?$`)
	// lastParameter matches the length of a fixed, and the scale of a decimal.
	lastParameter = lazyregexp.New(`(\d+) *[)\]]$`)
)

// timeLayouts has the forms of the types that are written as in ISO 8601. Seconds may have a
// fraction.
var timeLayouts = map[string][]string{
	"date":        {time.DateOnly},
	"time":        {time.TimeOnly, "15:04"},
	"timestamp":   {"2006-01-02T15:04:05", "2006-01-02T15:04"},
	"timestamptz": {"2006-01-02T15:04:05+00:00", "2006-01-02T15:04:05Z", "2006-01-02T15:04+00:00", "2006-01-02T15:04Z"},
}

// checkDefaults checks the defaults of a struct field, which clients parse whenever they load the
// table. The forms are those of the specification's appendix on JSON single-value serialization.
func checkDefaults(column string, f *object) {
	for _, name := range []string{"initial-default", "write-default"} {
		v := f.get(name)
		if !v.present() {
			continue
		}
		v.name = fmt.Sprintf("%s of %.40s", name, column)
		if dataType := f.get("type"); dataType.raw.Type() == jx.Object {
			v.checkNested(dataType.peek("type").string())
		} else {
			v.checkPrimitive(dataType.string())
		}
	}
}

// checkNested checks only the outer form of a list, a map or a struct.
func (v value) checkNested(kind string) {
	want := jx.Object
	if kind == "list" {
		want = jx.Array
	}
	if v.raw.Type() != want {
		v.mustBe("a JSON " + want.String())
	}
}

func (v value) checkPrimitive(dataType string) {
	switch name := withoutParameters(dataType); name {
	case "boolean":
		v.bool()
	case "int":
		v.int()
	case "long":
		v.long()
	case "float", "double":
		if v.raw.Type() != jx.Number {
			v.mustBe("a number")
		}
	case "string":
		v.string()
	case "uuid":
		v.uuid()
	case "decimal":
		v.checkDecimal(parameterOf(dataType))
	case "binary", "fixed":
		data, err := hex.DecodeString(v.string())
		if err != nil || (name == "fixed" && len(data) != parameterOf(dataType)) {
			v.mustBe("a " + dataType + " in hex digits")
		}
	case "unknown", "variant", "geometry", "geography":
		v.mustBe("null")
	default:
		v.checkTime(timeLayouts[strings.TrimSuffix(name, "_ns")])
	}
}

// parameterOf returns 0 for a malformed type, which the schema's reader refuses.
func parameterOf(dataType string) int {
	match := lastParameter.FindStringSubmatch(dataType)
	if match == nil {
		return 0
	}
	return digitsOrZero(match[1])
}

func digitsOrZero(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0
	}
	return n
}

func (v value) checkDecimal(scale int) {
	match := decimalPattern.FindStringSubmatch(v.string())
	if match == nil || len(match[1])+len(match[2])-digitsOrZero(match[3]) != scale {
		v.mustBe(fmt.Sprintf("a string with a number that has %d decimal places", scale))
	}
}

// checkTime accepts any value if there are no layouts, because the type itself is then refused.
func (v value) checkTime(layouts []string) {
	if len(layouts) == 0 {
		return
	}
	text := v.string()
	matches := func(layout string) bool {
		parsed, err := time.Parse(layout, text)
		// Parse also takes hours of one digit, and a comma before the fraction.
		exact := strings.HasPrefix(text, parsed.Format(strings.TrimRight(layout, "+0:Z")))
		return err == nil && exact && !strings.Contains(text, ",")
	}
	if !slices.ContainsFunc(layouts, matches) {
		v.mustBe("a string such as " + strconv.Quote(layouts[0]))
	}
}
