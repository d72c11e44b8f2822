// Unlike `instanceof`, these checks also work in Jest, whose tests have globals of their own.
import { types } from 'node:util'

/** Record in a topic. */
export interface StoredRecord {
  partition: number
  offset: number
  /** Milliseconds since 1970. */
  timestamp: number
  key: Buffer | null
  value: Buffer | null
  headers: [string, Buffer | null][]
}

/** Key, value or header to write. A string is written as UTF-8, and anything else but bytes and null as JSON. */
export type Data = string | Uint8Array | number | boolean | object | null

/** Record to write. */
export interface NewRecord {
  key?: Data
  value?: Data
  headers?: Record<string, Data> | [string, Data][] | Map<string, Data>
  /** By default that of the key, as Java's producer chooses it. */
  partition?: number
  /** Milliseconds since 1970, a date, or a distance from the cluster's time such as `-2h`. */
  time?: number | string | Date
}

type Encoded = string | { base64: string } | null

/** Record as the lab sends it. */
export interface Line {
  partition: number
  offset: number
  time: number
  key: Encoded
  value: Encoded
  headers?: [string, Encoded][]
}

function encode(data: Data = null): unknown {
  if (data === null || typeof data === 'string') return data
  if (types.isAnyArrayBuffer(data)) return { base64: Buffer.from(data).toString('base64') }
  if (ArrayBuffer.isView(data)) return { base64: Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString('base64') }
  return { json: data }
}

function decode(data: Encoded): Buffer | null {
  if (data === null) return null
  return typeof data === 'string' ? Buffer.from(data) : Buffer.from(data.base64, 'base64')
}

/** Returns a record as the lab takes it. Unknown fields stay, so that the lab refuses them. */
export function toLine(record: NewRecord): unknown {
  if (typeof record !== 'object') throw new TypeError("invalid record: expected an object such as { value: 'text' }")
  const { key, value, headers = [], ...rest } = record
  const pairs = Array.isArray(headers) || types.isMap(headers) ? [...(headers as Iterable<[string, Data]>)] : Object.entries(headers)
  return { ...rest, key: encode(key), value: encode(value), headers: pairs.map(([name, data]) => [name, encode(data)]) }
}

export function fromLine({ partition, offset, time, key, value, headers = [] }: Line): StoredRecord {
  const decoded = headers.map(([name, data]): [string, Buffer | null] => [name, decode(data)])
  return { partition, offset, timestamp: time, key: decode(key), value: decode(value), headers: decoded }
}
