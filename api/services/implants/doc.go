// Package implants is the registry of implanted devices. It stores one DeviceUseStatement for each device with its
// patient, and supplies recalls with the device's GTIN, lot and serial number.
//
// A new record is stored under the NHS number that it was sent for, and stays there through merges and unmerges.
package implants
