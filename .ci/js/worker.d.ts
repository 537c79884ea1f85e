/// <reference types="serviceworker" />
// @types/serviceworker declares self as a generic worker, so self.addEventListener would not know service worker events.
interface WorkerGlobalScope {
  addEventListener<K extends keyof ServiceWorkerGlobalScopeEventMap>(
    type: K,
    listener: (event: ServiceWorkerGlobalScopeEventMap[K]) => unknown,
    options?: boolean | AddEventListenerOptions,
  ): void;
}
