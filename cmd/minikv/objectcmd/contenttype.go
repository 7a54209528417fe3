package objectcmd

import (
	"cmp"
	"mime"
	"path"
	"strings"
	"sync"
)

// ContentType guesses the type of a file from its extension. Like MinIO's mc, it adds no charset.
func ContentType(name string) string {
	extension := strings.ToLower(path.Ext(name))
	system, _, _ := strings.Cut(mime.TypeByExtension(extension), ";")
	return cmp.Or(commonTypes()[extension], system, "application/octet-stream")
}

// commonTypes gives common extensions the same type on every system, including containers that
// have no /etc/mime.types.
var commonTypes = sync.OnceValue(func() map[string]string {
	types := map[string]string{}
	for line := range strings.Lines(commonTypesText) {
		words := strings.Fields(line)
		for _, extension := range words[1:] {
			types["."+extension] = words[0]
		}
	}
	return types
})

const commonTypesText = `application/octet-stream bin env go jsonl parquet py tgz zst
application/atom+xml atom
application/dash+xml mpd
application/epub+zip epub
application/geo+json geojson
application/gzip gz
application/java-archive jar
application/json json map
application/ld+json jsonld
application/manifest+json webmanifest
application/msword doc
application/node cjs
application/pdf pdf
application/rss+xml rss
application/toml toml
application/vnd.android.package-archive apk
application/vnd.apple.mpegurl m3u8
application/vnd.ms-excel xls
application/vnd.ms-fontobject eot
application/vnd.ms-powerpoint ppt
application/vnd.oasis.opendocument.presentation odp
application/vnd.oasis.opendocument.spreadsheet ods
application/vnd.oasis.opendocument.text odt
application/vnd.openxmlformats-officedocument.presentationml.presentation pptx
application/vnd.openxmlformats-officedocument.spreadsheetml.sheet xlsx
application/vnd.openxmlformats-officedocument.wordprocessingml.document docx
application/wasm wasm
application/x-7z-compressed 7z
application/x-bzip2 bz2
application/x-debian-package deb
application/x-httpd-php php
application/x-iso9660-image iso
application/x-msdownload exe
application/x-rar-compressed rar
application/x-redhat-package-manager rpm
application/x-sh sh
application/x-sql sql
application/x-tar tar
application/x-x509-ca-cert crt pem
application/x-xz xz
application/xhtml+xml xhtml
application/zip zip
audio/mpeg mp3
audio/ogg oga ogg opus
audio/x-aac aac
audio/x-flac flac
audio/x-m4a m4a
audio/x-wav wav
font/otf otf
font/ttf ttf
font/woff woff
font/woff2 woff2
image/avif avif
image/gif gif
image/heic heic
image/jpeg jpeg jpg
image/png png
image/svg+xml svg
image/tiff tif tiff
image/webp webp
image/x-icon ico
image/x-ms-bmp bmp
text/calendar ics
text/css css
text/csv csv
text/html htm html
text/javascript js mjs
text/markdown md
text/plain conf ini log txt
text/rtf rtf
text/tab-separated-values tsv
text/x-c c
text/xml xml
text/yaml yaml yml
video/mp2t ts
video/mp4 mp4
video/mpeg mpeg
video/ogg ogv
video/quicktime mov
video/webm webm
video/x-matroska mkv
video/x-msvideo avi
`
