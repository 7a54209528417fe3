package ops

// FormatRaise raises the metadata to the newest format level that this release supports.
var FormatRaise = newOp[None, FormatAnswer](Spec{
	Name: "format/raise", Kind: Do, ChangesLayout: true,
	Description: "Raises the metadata to the newest format level. This cannot be undone.",
})

// FormatAnswer has the format level of the metadata before and after FormatRaise.
type FormatAnswer struct {
	From  uint32 `json:"from"`  // format level before the operation
	Level uint32 `json:"level"` // format level after the operation
}
