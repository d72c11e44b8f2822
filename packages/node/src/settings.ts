/** Topics such as `orders`, `orders:3` or `orders:3:compact`, or partition counts by name. */
export type Topics = string | readonly string[] | Record<string, number> | ReadonlyMap<string, number>

type Value = string | number | boolean

/** Broker configuration, such as `{ 'log.retention.ms': 60000 }`. */
export type Config = Record<string, Value> | ReadonlyMap<string, Value>

/** Returns the entries of an object or a Map. `Object.entries` would find none in a Map. */
export function entries<T>(values: Record<string, T> | ReadonlyMap<string, T>): [string, T][] {
  return Symbol.iterator in values ? [...values] : Object.entries(values)
}

/** Returns topics in the broker's notation. */
export function topicList(topics: Topics): string[] {
  if (typeof topics === 'string') return [topics]
  const items: unknown[] = Symbol.iterator in topics ? [...topics] : Object.entries(topics)
  return items.map((topic) => {
    if (typeof topic === 'string') return topic
    if (Array.isArray(topic)) return topic.join(':')
    throw new TypeError(`topic ${JSON.stringify(topic)} is not a string: use ['orders:3'] or { orders: 3 }`)
  })
}

/** Begins the lines about settings without effect, here and in the broker's output. */
export const WARNING = 'klamm warning: '
