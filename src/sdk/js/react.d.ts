// The part of React that the hooks use. React's own types need a newer TypeScript than the oldest that the client supports.
declare module "react" {
  export function useEffect(effect: () => void | (() => void), deps?: readonly unknown[]): void
  export function useMemo<T>(compute: () => T, deps: readonly unknown[]): T
  export function useRef<T>(initial: T): { current: T }
  export function useState<T>(initial: T): [T, (next: T) => void]
  export function useSyncExternalStore<T>(subscribe: (update: () => void) => () => void, read: () => T, readOnServer: () => T): T
}
