package processes

// These tests build the nodes themselves. This import makes go test discard cached results when the product changes.
import _ "posthouse/appliance/admin/cli"
