package manifest

// StatusWhole is the name that release 991e954 had for StatusHealthy. Its value is "healthy".
//
// Deprecated: use StatusHealthy.
const StatusWhole = StatusHealthy
