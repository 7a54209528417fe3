package publicaccess

import (
	"fmt"
	"strings"
)

// The words for what everybody may do.
const (
	List     = "list"
	Download = "download"
	Upload   = "upload"
	Delete   = "delete"
)

// Mode is the access of anonymous users.
type Mode struct{ Download, List, Upload, Delete bool }

// MinIOModes maps each permission of "mc anonymous set" to its Mode.
var MinIOModes = map[string]Mode{
	"download": {Download: true, List: true},
	"upload":   {Upload: true, Delete: true},
	"public":   {Download: true, List: true, Upload: true, Delete: true},
	"none":     {}, "private": {},
}

// ParseMode parses a list such as download,list, in which each word grants only what it says.
func ParseMode(text string) (m Mode, _ error) {
	switch text = strings.ToLower(strings.TrimSpace(text)); text {
	case "off", "none", "private":
		return m, nil
	}
	for word := range strings.SplitSeq(text, ",") {
		switch strings.TrimSpace(word) {
		case Download:
			m.Download = true
		case List:
			m.List = true
		case Upload:
			m.Upload = true
		case Delete:
			m.Delete = true
		case "both", "public":
			m.Download, m.Upload = true, true
		default:
			return Mode{}, fmt.Errorf("%q is not allowed; allowed: off, or any of download, list, upload and delete, separated by commas", text)
		}
	}
	return m, nil
}

// Words lists what m allows.
func (m Mode) Words() (words []string) {
	add := func(allowed bool, word string) {
		if allowed {
			words = append(words, word)
		}
	}
	add(m.Download, Download)
	add(m.List, List)
	add(m.Upload, Upload)
	add(m.Delete, Delete)
	return words
}

// IsOff reports whether m allows nothing.
func (m Mode) IsOff() bool { return m == Mode{} }

// objectActions returns the actions on objects that m allows, in sorted order.
func (m Mode) objectActions() (actions []string) {
	add := func(allowed bool, action string) {
		if allowed {
			actions = append(actions, action)
		}
	}
	add(m.Upload, "s3:AbortMultipartUpload")
	add(m.Delete, deleteObject)
	add(m.Download, getObject)
	add(m.Upload, "s3:ListMultipartUploadParts")
	add(m.Upload, putObject)
	return actions
}

// listsUploads reports whether m includes the list of uploads, which reveals their keys and lets
// anybody abort them. MinIO's form of an upload bucket has it.
func (m Mode) listsUploads() bool { return m.Upload && m.Delete }
