// Package inside closes a method to other modules. Go can hide a package from them, but not a method that several of
// our packages call. Use it where a method would hand out an internal type: all that programs can reach is permanent.
package inside

// Key is a parameter of such a method. Other modules can neither import this type, nor write one that converts to it.
type Key struct{ _ struct{} }
