// Command posthouse-extract extracts the text of one attachment. systemd starts it for each connection to
// posthouse-extract.socket, which is its standard input and output.
package main

import (
	"context"
	"log"
	"os"
	"os/exec"

	"posthouse/appliance/core/doctext"
)

func main() {
	log.SetFlags(0)

	// Failing before the greeting makes the node try again later, instead of recording that a file has no text.
	if _, err := exec.LookPath(doctext.PDFProgram); err != nil {
		log.Fatal(err)
	}
	if err := doctext.Serve(context.Background(), os.Stdin, os.Stdout); err != nil {
		log.Fatal(err)
	}
}
