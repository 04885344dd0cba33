// Frameworks and stores wrap and freeze the objects that they are given.
//
// Vue wraps an object in a proxy, on which private members throw, unless it has a `Symbol.toStringTag`. So each public class
// has one.

/**
 * Turns fields into accessors, which can still be set once a store has frozen the object.
 * @param {any} object
 * @param {string[]} names
 * @param {boolean} [enumerable] Redux Toolkit throws if an enumerable field changes outside a reducer.
 */
export function keepWritable(object, names, enumerable = true) {
  for (const name of names) {
    let value = object[name]
    Object.defineProperty(object, name, {
      get: () => value,
      set(next) {
        value = next
      },
      enumerable,
    })
  }
}
