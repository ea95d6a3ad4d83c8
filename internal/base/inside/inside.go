// Package inside closes a part of a public type to other modules. Go can hide a package from them, but not a method
// that several of our packages call, and all that programs can reach is permanent.
//
// A type has at most one method that takes a Key. If it has several things to hide, that method is named Inside, and
// returns a value of an unexported type with ordinary fields and methods. Callers get that value from Of.
package inside

// Key is the parameter of such a method. Other modules can neither import this type, nor write one that converts to it.
type Key struct{ _ struct{} }

// Of returns the hidden part of v.
func Of[Part any](v interface{ Inside(Key) Part }) Part { return v.Inside(Key{}) }
