// The manual's React page, in StrictMode.
import App from "manual"
import { createElement, StrictMode } from "react"
import { createRoot } from "react-dom/client"

createRoot(document.querySelector("main")).render(createElement(StrictMode, null, createElement(App)))
