package manifest

// StatusWhole is the name that release 0.1 had for StatusHealthy. Its value is "healthy".
//
// Deprecated: use StatusHealthy.
const StatusWhole = StatusHealthy
