// Package backup tests backups and restores with real processes. Its tests need the build tag "cluster".
package backup
