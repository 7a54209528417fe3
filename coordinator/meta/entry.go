package meta

import (
	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// CommandsMax limits the commands of a log entry. A version ID stores the command's number in 16
// bits.
const CommandsMax = 1 << 16

// DecodeEntry decodes the payload of a log entry. It returns errs.Corrupt if the payload is
// malformed.
func DecodeEntry(b []byte) (*metapb.Entry, error) {
	e := new(metapb.Entry)
	if err := proto.Unmarshal(b, e); err != nil {
		return nil, errs.WrapKind("meta.DecodeEntry", errs.Corrupt, err)
	}
	return e, nil
}

// EncodeEntry appends the payload of a log entry to dst.
func EncodeEntry(dst []byte, e *metapb.Entry) ([]byte, error) {
	b, err := marshal.MarshalAppend(dst, e)
	return b, errs.Wrap("meta.EncodeEntry", err)
}

// CheckEntry returns errs.Unsupported if the entry or one of its commands has an unknown level, or
// an unknown field at any depth. Such an entry stops every coordinator (M7), so commands from other
// processes must be checked before they are proposed.
func CheckEntry(e *metapb.Entry) error {
	const op = "meta.CheckEntry"
	if e.GetLevel() < 1 || e.GetLevel() > Level {
		return errs.E(op, errs.Unsupported, "entry of level %d; this program knows 1 to %d", e.GetLevel(), Level)
	}
	if len(e.Commands) > CommandsMax {
		return errs.E(op, errs.Unsupported, "an entry of %d commands; at most %d are possible", len(e.Commands), CommandsMax)
	}
	if len(e.ProtoReflect().GetUnknown()) > 0 {
		return errs.E(op, errs.Unsupported, "the entry holds an unknown field")
	}
	for _, c := range e.Commands {
		if err := CheckCommand(c); err != nil {
			return err
		}
	}
	return nil
}

// CheckCommand returns errs.Unsupported if a command has an unknown level or an unknown field.
func CheckCommand(c *metapb.Command) error {
	const op = "meta.CheckCommand"
	if c.GetLevel() < 1 || c.GetLevel() > Level {
		return errs.E(op, errs.Unsupported, "command of level %d; this program knows 1 to %d", c.GetLevel(), Level)
	}
	_, err := CheckFields(c)
	return errs.Wrap(op, err)
}

// CheckFields returns the format level that a command needs, and ignores the level that the command
// states. It returns errs.Unsupported if the command has a field or operation that this release
// does not know.
func CheckFields(c *metapb.Command) (level uint32, err error) {
	s := metapb.SurveyOf(c)
	if s.Unknown {
		return 0, errs.E("meta.CheckFields", errs.Unsupported, "the command holds an unknown field")
	}
	return levelOf(c, s), nil
}

// setRow writes a row directly to the batch, bypassing the transaction.
func setRow(b *kv.Batch, key []byte, m proto.Message) error {
	v, err := marshal.MarshalAppend(make([]byte, 0, 128), m)
	if err != nil {
		return err
	}
	return b.Set(key, v)
}
