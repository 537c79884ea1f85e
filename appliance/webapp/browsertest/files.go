package browsertest

import (
	"encoding/base64"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// DropFiles drags the files at paths from outside the browser to the center of an element. See Click.
func (b *Browser) DropFiles(selector string, paths ...string) {
	b.t.Helper()
	const copyOperation = 1
	at, data := b.locate(selector, ""), &input.DragData{Items: []*input.DragDataItem{}, Files: paths, DragOperationsMask: copyOperation}
	for _, kind := range []input.DispatchDragEventType{"dragEnter", "dragOver", "drop"} {
		call(b, input.DispatchDragEvent, input.DispatchDragEventParams{Type: kind, X: at.X, Y: at.Y, Data: data})
	}
}

// PasteImage puts a PNG image on the clipboard, as taking a screenshot does, and presses Control+V.
func (b *Browser) PasteImage(png []byte) {
	b.t.Helper()
	// The full browser allows this after a user gesture; the headless shell denies every permission by default.
	call(b, browser.SetPermission, browser.SetPermissionParams{Setting: "granted",
		Permission: &browser.PermissionDescriptor{Name: "clipboard-write"}})
	script := `navigator.clipboard.write([new ClipboardItem({"image/png": new Blob([Uint8Array.from(atob("` +
		base64.StdEncoding.EncodeToString(png) + `"), (c) => c.charCodeAt(0))], {type: "image/png"})})])`
	if _, err := evaluate[chromedp.Void](b, script, func(p *runtime.EvaluateParams) { p.UserGesture = new(true) }); err != nil {
		b.t.Fatalf("cannot write to the clipboard: %v", err)
	}
	b.Press("Control+v")
}
