// Package apitypes defines the requests and responses of the operations shared by the admin
// console, the command line and the HTTP API. It also provides helpers that format them as English
// text. Package api declares the operations, and other packages implement them.
//
// The types define the JSON format of the public API and of the --json flag, and are exchanged
// between offices that may run different versions. JSON keys and enumerated values may be added but
// are never renamed.
package apitypes
