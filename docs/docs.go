// Package docs embeds the manual, which appliance/webapp/manual serves.
package docs

import "embed"

// Files holds the manual's Markdown pages and their images.
//
//go:embed *.md *.png *.svg
var Files embed.FS
