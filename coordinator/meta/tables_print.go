package meta

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Printer formats rows and commands as single lines. Unlike that of prototext, its output is the
// same in every build. The zero value hides secrets, object data and all that it cannot decode.
// Its results also marshal as structured JSON, in which the same values are hidden.
type Printer struct {
	ShowSecrets bool
}

// PrintedRow is a row in readable form.
type PrintedRow struct {
	Table string       `json:"table"`
	Key   fmt.Stringer `json:"key"`
	Value fmt.Stringer `json:"value"`
}

// String returns the row as one line.
func (r PrintedRow) String() string {
	name := strings.TrimSpace(r.Table + " " + r.Key.String())
	return strings.TrimSpace(name + " " + r.Value.String())
}

// Row formats a replicated row. It accepts any bytes.
func (p Printer) Row(key, value []byte) PrintedRow {
	t := schemaOfKey(key)
	return PrintedRow{Table: t.name, Key: t.key.format(key[len(t.prefix):]), Value: t.value(p, value)}
}

// Message formats the populated fields of a row, command or result, in the order of their numbers.
func (p Printer) Message(m proto.Message) fmt.Stringer { return p.message(m.ProtoReflect()) }

func (p Printer) message(m protoreflect.Message) printed {
	var fields []protoreflect.FieldDescriptor
	for f := range m.Range {
		fields = append(fields, f)
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	var values []printedField
	for _, f := range fields {
		values = append(values, printedField{string(f.Name()), p.field(f, m.Get(f))})
	}
	if unknown := m.GetUnknown(); len(unknown) > 0 {
		values = append(values, printedField{"unknown", p.opaque(unknown)})
	}
	all := formatFields(values)
	return printed{"{" + all.text + "}", all.data}
}

func (p Printer) field(f protoreflect.FieldDescriptor, v protoreflect.Value) printed {
	var items []printed
	switch {
	case f.IsList():
		for i := range v.List().Len() {
			items = append(items, p.single(f, v.List().Get(i)))
		}
	case f.IsMap(): // a list of pairs in JSON too, because the keys may be hidden
		for mapKey, mapValue := range v.Map().Range {
			key := p.single(f.MapKey(), mapKey.Value())
			value := p.single(f.MapValue(), mapValue)
			items = append(items, printed{key.text + "=" + value.text, jsonObject{"key": key.data, "value": value.data}})
		}
		slices.SortFunc(items, func(a, b printed) int { return cmp.Compare(a.text, b.text) })
	default:
		return p.single(f, v)
	}
	return formatList(items)
}

func (p Printer) single(f protoreflect.FieldDescriptor, v protoreflect.Value) printed {
	public := slices.Contains(publicFields[string(f.Parent().Name())], string(f.Name()))
	switch f.Kind() {
	case protoreflect.MessageKind:
		return p.message(v.Message())
	case protoreflect.BytesKind:
		if public {
			return formatHex(v.Bytes())
		}
		return p.opaque(v.Bytes())
	case protoreflect.StringKind:
		if public {
			return formatText(v.String())
		}
		return p.opaque([]byte(v.String()))
	case protoreflect.EnumKind:
		if known := f.Enum().Values().ByNumber(v.Enum()); known != nil {
			return printed{string(known.Name()), known.Name()}
		}
	}
	// The data of a very small object can be computed from its CRC.
	if f.Name() == "crc" && !p.ShowSecrets {
		return printed{"<hidden>", jsonObject{"hidden": true}}
	}
	return printed{v.String(), v.Interface()}
}

// opaque formats bytes that may be secret. It prints no hash of them, which would confirm a guess.
func (p Printer) opaque(b []byte) printed {
	if p.ShowSecrets {
		return formatText(string(b))
	}
	return printed{fmt.Sprintf("<hidden, %d bytes>", len(b)), jsonObject{"hidden": true, "bytes": len(b)}}
}

func messageValue[M proto.Message](p Printer, b []byte) printed {
	var zero M
	m := zero.ProtoReflect().Type().New()
	if err := proto.Unmarshal(b, m.Interface()); err != nil {
		raw := p.opaque(b)
		return printed{"undecodable " + raw.text, jsonObject{"undecodable": raw.data}}
	}
	return p.message(m)
}

func hexValue(_ Printer, b []byte) printed  { return formatHex(b) }
func textValue(_ Printer, b []byte) printed { return formatText(string(b)) }

// printed is a value in both output formats. They are built together, so that one decision hides a
// secret in both.
type printed struct {
	text string
	data any // marshals as JSON
}

func (v printed) String() string               { return v.text }
func (v printed) MarshalJSON() ([]byte, error) { return json.Marshal(v.data) }

type jsonObject = map[string]any

type printedField struct {
	name  string
	value printed
}

func formatFields(fields []printedField) printed {
	texts := make([]string, len(fields))
	data := make(jsonObject, len(fields))
	for i, f := range fields {
		texts[i] = f.name + "=" + f.value.text
		data[f.name] = f.value.data
	}
	return printed{strings.Join(texts, " "), data}
}

func formatList(items []printed) printed {
	texts := make([]string, len(items))
	data := make([]any, len(items))
	for i, item := range items {
		texts[i] = item.text
		data[i] = item.data
	}
	return printed{"[" + strings.Join(texts, " ") + "]", data}
}

func formatHex(b []byte) printed {
	text := hex.EncodeToString(b)
	return printed{text, text}
}

func formatText(s string) printed {
	if !utf8.ValidString(s) { // a JSON string would lose the invalid bytes
		return printed{strconv.Quote(s), jsonObject{"base64": []byte(s)}}
	}
	return printed{strconv.Quote(s), s}
}
