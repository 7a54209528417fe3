package console

import (
	"path"
	"slices"
	"strings"
)

const (
	svgType = "image/svg+xml"
	pdfType = "application/pdf"
)

// previewTypes lists the only content types with which the console sends an object for display.
// also holds further stored types, and file extensions, that select the content type.
var previewTypes = []struct {
	contentType string
	also        []string
}{
	{"image/png", []string{".png"}},
	{"image/jpeg", []string{"image/jpg", ".jpg", ".jpeg"}},
	{"image/gif", []string{".gif"}},
	{"image/webp", []string{".webp"}},
	{"image/avif", []string{".avif"}},
	{svgType, []string{".svg"}},
	{"video/mp4", []string{"video/x-m4v", ".mp4", ".m4v"}},
	{"video/webm", []string{".webm"}},
	{"video/ogg", []string{".ogv"}},
	{"audio/mpeg", []string{"audio/mp3", ".mp3"}},
	{"audio/mp4", []string{"audio/x-m4a", ".m4a"}},
	{"audio/webm", []string{".weba"}},
	{"audio/ogg", []string{"application/ogg", ".ogg", ".oga", ".opus"}},
	{"audio/wav", []string{"audio/x-wav", "audio/wave", ".wav"}},
	{"audio/flac", []string{"audio/x-flac", ".flac"}},
	{pdfType, []string{".pdf"}},
}

// previewType chooses the content type for displaying an object, by its stored type or else by the
// extension of its key. kind is image, video, audio or pdf. Both results are empty if the object
// cannot be displayed.
func previewType(storedType, key string) (contentType, kind string) {
	storedType, _, _ = strings.Cut(storedType, ";")
	for _, name := range []string{strings.TrimSpace(storedType), path.Ext(key)} {
		name = strings.ToLower(name)
		for _, t := range previewTypes {
			if t.contentType != name && !slices.Contains(t.also, name) {
				continue
			}
			if t.contentType == pdfType {
				return pdfType, "pdf"
			}
			kind, _, _ = strings.Cut(t.contentType, "/")
			return t.contentType, kind
		}
	}
	return "", ""
}
