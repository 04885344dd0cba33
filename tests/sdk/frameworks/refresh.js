// Must run before React DOM is loaded, as in a development server.
import Refresh from "react-refresh/runtime"

Refresh.injectIntoGlobalHook(globalThis)
export default Refresh
