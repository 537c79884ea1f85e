package table

import (
	"errors"
	"strings"
	"testing"
)

func TestWorkbookIsRefusedBeforeItFillsMemory(t *testing.T) {
	o := Options{MaxRows: 100, MaxColumns: 100, MaxCellBytes: 1000, MaxStoredBytes: 5000, ISODates: true}
	text := strings.Repeat("x", 900)
	content := func(xml string, count int) []byte {
		return archive("content.xml", "<table>"+strings.Repeat(xml, count)+"</table>")
	}
	for name, data := range map[string][]byte{
		"rows":           content("<table-row><table-cell><p>"+text+"</p></table-cell></table-row>", 6),
		"repeated cells": content(`<table-cell number-columns-repeated="6"><p>`+text+"</p></table-cell>", 1),
		"dates":          content(`<table-cell date-value="1T`+text+`"/>`, 7),
		"styles":         content(`<style name="`+text+`"/><table-properties/>`, 6),
		"shared strings": archive("xl/workbook.xml", "", "xl/sharedStrings.xml", strings.Repeat("<si/>", 200)),
		"relationships":  archive("xl/workbook.xml", "", "xl/_rels/workbook.xml.rels", strings.Repeat(`<a Id="`+text+`"/>`, 6)),
	} {
		_, err := Read(data, o)
		if limit, ok := errors.AsType[*LimitError](err); !ok || limit.Max != o.MaxStoredBytes {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, tag := range map[string]string{"attributes": strings.Repeat(` a=""`, maxAttributes+1),
		"namespace": ` xmlns:a="` + strings.Repeat("x", maxNameBytes) + `"`} {
		if _, err := Read(content("<a"+tag+"/>", 1), o); !errors.Is(err, ErrBadWorkbook) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
