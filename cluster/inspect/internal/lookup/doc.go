// Package lookup converts between the metadata and the admin API: it finds objects by the names in a request, and turns
// values and errors into those of a response.
package lookup
